/* Parses and writes XML. A stream wraps expat and enforces the limits. A tree is built from the
 * events of a stream. */
#include "common/format/xml.h"

#include <expat.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/text.h"

enum {
    /* The total bytes of distinct element and attribute names, which expat keeps until the end. */
    NAMES_MAX = 1024,
    /* The number of bytes that may arrive without an element ending. Expat may buffer all of
     * them. */
    TOKEN_MAX = 128 * 1024,
    PIECE_MAX = 16 * 1024,
    DEPTH_MAX = 8
};

/* --- Streams --- */

struct xml_stream {
    XML_Parser parser;
    const struct xml_events *events;
    void *arg;
    struct buf text;  /* The text since the last tag. */
    struct buf names; /* The distinct names seen so far, each followed by a NUL. */
    size_t pending;   /* The bytes that have arrived since an element last ended. */
    unsigned depth;
    bool rejected;
};

static const char *without_prefix(const char *name)
{
    const char *colon = strrchr(name, ':');
    return colon ? colon + 1 : name;
}

static void reject(struct xml_stream *stream)
{
    stream->rejected = true;
    (void)XML_StopParser(stream->parser, XML_FALSE);
}

/* Records an element or attribute name. Returns false if the document has too many distinct
 * names. */
static bool note_name(struct xml_stream *stream, const char *name)
{
    struct buf *names = &stream->names;
    for (size_t at = 0; at < names->len; at += strlen(names->data + at) + 1)
        if (!strcmp(names->data + at, name))
            return true;
    buf_add(names, name, strlen(name) + 1);
    return names->len <= NAMES_MAX;
}

static void element_started(void *arg, const char *name, const char **attributes)
{
    struct xml_stream *stream = arg;
    const char *type = NULL;
    stream->depth++;
    bool good = stream->depth <= DEPTH_MAX && note_name(stream, name);
    for (; good && *attributes; attributes += 2) {
        good = note_name(stream, attributes[0]);
        if (!strcmp(without_prefix(attributes[0]), "type"))
            type = attributes[1];
    }

    buf_clear(&stream->text);
    if (good)
        good = stream->events->started(stream->arg, without_prefix(name), type);
    if (!good)
        reject(stream);
}

static void text_received(void *arg, const char *text, int len)
{
    struct xml_stream *stream = arg;
    buf_add(&stream->text, text, (size_t)len);
}

static void element_ended(void *arg, const char *name)
{
    struct xml_stream *stream = arg;
    stream->depth--;
    stream->pending = 0;

    if (!stream->rejected &&
        !stream->events->ended(stream->arg, without_prefix(name), buf_text(&stream->text)))
        reject(stream);
    buf_clear(&stream->text);
}

/* Rejects any DOCTYPE, so that a document cannot define entities. */
static void doctype_started(void *arg, const char *, const char *, const char *, int)
{
    reject(arg);
}

struct xml_stream *xml_stream_new(const struct xml_events *events, void *arg)
{
    struct xml_stream *stream = xcalloc(1, sizeof *stream);
    stream->parser = allocated(XML_ParserCreate(NULL));
    stream->events = events;
    stream->arg = arg;
    XML_SetUserData(stream->parser, stream);
    XML_SetElementHandler(stream->parser, element_started, element_ended);
    XML_SetCharacterDataHandler(stream->parser, text_received);
    XML_SetStartDoctypeDeclHandler(stream->parser, doctype_started);
    return stream;
}

bool xml_stream_add_eager(struct xml_stream *stream, const char *data, size_t len, bool last)
{
    do {
        size_t piece = len < PIECE_MAX ? len : PIECE_MAX;
        len -= piece;
        stream->pending += piece;
        if (XML_Parse(stream->parser, data, (int)piece, last && !len) != XML_STATUS_OK) {
            if (XML_GetErrorCode(stream->parser) == XML_ERROR_NO_MEMORY)
                out_of_memory();
            return false;
        }
        if (stream->pending > TOKEN_MAX)
            return false;
        data += piece;
    } while (len);
    return true;
}

void xml_stream_free(struct xml_stream *stream)
{
    if (!stream)
        return;
    XML_ParserFree(stream->parser);
    buf_free(&stream->text);
    buf_free(&stream->names);
    free(stream);
}

/* --- Building a tree --- */

struct node {
    struct xml element;
    char *text;         /* The allocation behind element.text, or NULL. */
    struct node *later; /* The next node in document order. */
    char strings[];     /* The name and the type. */
};

struct builder {
    struct node *root, *newest;
    /* The open element at each depth, followed by the last child of the innermost one. */
    struct node *path[DEPTH_MAX + 1];
    size_t depth, count;
};

static bool open_node(void *arg, const char *name, const char *type)
{
    struct builder *b = arg;
    size_t name_size = strlen(name) + 1, type_size = type ? strlen(type) + 1 : 0;
    if (++b->count > XML_ELEMENTS_MAX)
        return false;

    struct node *node = xcalloc(1, sizeof *node + name_size + type_size);
    node->element.name = memcpy(node->strings, name, name_size);
    node->element.type = type ? memcpy(node->strings + name_size, type, type_size) : NULL;
    node->element.text = "";

    /* Link the node in document order, and then to its previous sibling or its parent. */
    if (b->root)
        b->newest->later = node;
    else
        b->root = node;
    b->newest = node;
    if (b->path[b->depth])
        b->path[b->depth]->element.next = &node->element;
    else if (b->depth)
        b->path[b->depth - 1]->element.first = &node->element;
    b->path[b->depth++] = node;
    b->path[b->depth] = NULL;
    return true;
}

static bool close_node(void *arg, const char *, const char *text)
{
    struct builder *b = arg;
    struct node *node = b->path[--b->depth];
    if (!node->element.first && *text)
        node->element.text = node->text = xstrdup(text);
    return true;
}

enum status xml_parse(struct xml **root, const char *text, size_t len)
{
    static const struct xml_events events = {open_node, close_node};
    struct builder b = {};
    struct xml_stream *stream = xml_stream_new(&events, &b);
    *root = NULL;

    bool good = xml_stream_add_eager(stream, text ? text : "", len, true);
    xml_stream_free(stream);

    if (good) {
        *root = (struct xml *)b.root;
        return ST_OK;
    }
    xml_free((struct xml *)b.root);
    return ST_BAD_REQUEST;
}

void xml_free(struct xml *root)
{
    for (struct node *node = (struct node *)root, *later; node; node = later) {
        later = node->later;
        free(node->text);
        free(node);
    }
}

/* --- Reading a tree --- */

static const struct xml *first_named(const struct xml *element, const char *name)
{
    while (element && strcmp(element->name, name) != 0)
        element = element->next;
    return element;
}

const struct xml *xml_child(const struct xml *parent, const char *name)
{
    return parent ? first_named(parent->first, name) : NULL;
}

const struct xml *xml_next(const struct xml *element)
{
    return first_named(element->next, element->name);
}

const char *xml_text(const struct xml *parent, const char *name)
{
    const struct xml *child = xml_child(parent, name);
    return child ? child->text : NULL;
}

uint64_t xml_number(const struct xml *parent, const char *name)
{
    uint64_t number;
    return decimal_parse(xml_text(parent, name), &number) ? number : 0;
}

bool xml_has_text(const struct xml *parent, const char *name, const char *text)
{
    const char *found = xml_text(parent, name);
    return found && strcmp(found, text) == 0;
}

size_t xml_count(const struct xml *parent, const char *name)
{
    size_t count = 0;
    for (const struct xml *child = xml_child(parent, name); child; child = xml_next(child))
        count++;
    return count;
}

bool xml_has_shape(const struct xml *parent, const char *shape)
{
    const struct xml *first = parent ? parent->first : NULL;
    size_t unmatched = 0;
    for (const struct xml *child = first; child; child = child->next)
        unmatched++;

    /* Each word of the shape accounts for the children that have its name. */
    for (shape += strspn(shape, " "); *shape; shape += strspn(shape, " ")) {
        size_t len = strcspn(shape, " /?*+"), count = 0;
        bool nests = shape[len] == '/';
        char mark = shape[len + nests];

        for (const struct xml *child = first; child; child = child->next) {
            if (strncmp(child->name, shape, len) != 0 || child->name[len])
                continue;
            bool has_text = nests && child->text[strspn(child->text, " \t\r\n")];
            bool has_children = !nests && child->first;
            if (has_text || has_children)
                return false;
            count++;
        }

        bool is_optional = mark == '?' || mark == '*';
        bool may_repeat = mark == '*' || mark == '+';
        if ((!count && !is_optional) || (count > 1 && !may_repeat))
            return false;
        unmatched -= count;
        shape += strcspn(shape, " ");
    }
    return !unmatched;
}

/* --- Writing --- */

void xml_add_text(struct buf *out, const char *text, size_t len)
{
    size_t from = 0;
    for (size_t i = 0; i < len;) {
        unsigned char c = (unsigned char)text[i];
        size_t plain = 0; /* The length of a character that needs no escape. */
        if (c >= 0x80)
            plain = text_utf8(text + i, len - i);
        else if (c >= ' ' && c != '<' && c != '>' && c != '&')
            plain = 1;
        i += plain;
        if (plain)
            continue;

        buf_add(out, text + from, i - from);
        if (c == '<')
            buf_adds(out, "&lt;");
        else if (c == '>')
            buf_adds(out, "&gt;");
        else if (c == '&')
            buf_adds(out, "&amp;");
        else
            buf_addf(out, "&#%d;", c < ' ' ? c : 0xfffd);
        from = ++i;
    }
    buf_add(out, text + from, len - from);
}

static void add_type(struct buf *out, const char *type)
{
    buf_adds(out, " xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type=\"");
    for (size_t len; *type; type += len + (type[len] != 0)) {
        len = strcspn(type, "\"");
        xml_add_text(out, type, len);
        buf_adds(out, type[len] ? "&quot;" : "");
    }
    buf_addc(out, '"');
}

/* NOLINTNEXTLINE(misc-no-recursion): a tree has at most DEPTH_MAX levels. */
void xml_add_element(struct buf *out, const struct xml *element)
{
    buf_addf(out, "<%s", element->name);
    if (element->type)
        add_type(out, element->type);
    buf_addc(out, '>');
    xml_add_text(out, element->text, strlen(element->text));
    for (const struct xml *child = element->first; child; child = child->next)
        xml_add_element(out, child);
    buf_addf(out, "</%s>", element->name);
}
