/*
 * Parses the credentials file into a search tree of accounts. A change builds a new tree and swaps
 * it in under the lock, so lookups never see a partly loaded file.
 */
#include "common/access/accounts/credentials.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <search.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_marks.h"
#include "common/access/accounts/link_entry.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/file_advice.h"
#include "common/base/files/file_writers.h"
#include "common/base/lock.h"
#include "common/base/text.h"
#include "common/format/iso_time.h"
#include "common/format/objects/key.h"

struct account {
    atomic_uint refs;
    unsigned permissions; /* The bits of enum right. */
    uint64_t expires_ms;
    const char *name, *secret;
    /* The allowed key prefixes, each followed by a NUL. Empty if all keys are allowed. */
    struct buf prefixes;
    /* A reference to the anonymous account of the same file, if that may download anything. */
    struct account *public;
    char *details[DETAIL_COUNT];
    bool is_disabled, has_policies; /* These are inherited from the parent. */
    bool is_session;                /* A session's `line` starts with its access key. */
    bool is_builtin;                /* This is a built-in policy. */
    bool is_mistyped;               /* See account_marks.h. */
    bool is_misleading;             /* See account_slips.h. */
    /* Only a web identity and its session have these. `version` is that of the set. */
    const char *display_name;
    const char *claims; /* A session uses those of its parent. */
    bool is_console;
    uint64_t version;
    struct account *parent;
    struct account **attached; /* References to a user's named policies, followed by NULL. */
    struct account *next;      /* The next account of a set that is being built. */
    const struct account *last_member; /* The member of that set that got this policy last. */
    const char *policy_text;           /* The policy of a session. */
    void *policy; /* The parsed form of `policy_text` or DETAIL_DOCUMENT, or NULL. */
    void (*free_policy)(void *policy);
    size_t comment_at; /* The offset of the comment in the line, or of the line's end. */
    char line[];       /* The text that `name`, `secret` and `details` point into. */
};

struct credentials {
    pthread_mutex_t lock;
    void *accounts;   /* The root of a tsearch() tree. */
    uint64_t version; /* It grows whenever the accounts are replaced. */
    const struct policy_reader *reader;
    const char *_Atomic why_incomplete;
    _Atomic uint64_t now_s; /* See credentials_set_time(). */
};

static struct account nobody = {.name = ANONYMOUS};

struct account *account_nobody(void)
{
    return &nobody;
}

static void detach_policies(struct account *a)
{
    for (struct account **at = a->attached; at && *at; at++)
        account_release(*at);
    free(a->attached);
    a->attached = NULL;
}

void account_release(struct account *a)
{
    /*
     * The last reference to an account also releases its parent, or else its `public`. An account
     * with a parent has only borrowed `public` and the prefixes.
     */
    while (a && a != &nobody && atomic_fetch_sub(&a->refs, 1) == 1) {
        struct account *next = a->parent ? a->parent : a->public;
        detach_policies(a);
        if (a->policy)
            a->free_policy(a->policy);
        if (!a->parent)
            buf_free(&a->prefixes);
        free(a);
        a = next;
    }
}

/* Makes `a` expire no later than `other`. */
static void expire_with(struct account *a, const struct account *other)
{
    if (other->expires_ms && (!a->expires_ms || other->expires_ms < a->expires_ms))
        a->expires_ms = other->expires_ms;
}

/* Makes `a` a child of `parent`. It borrows the parent's prefixes and `public`, and gets those of
 * the parent's permissions that are in `permissions`. */
static void inherit(struct account *a, struct account *parent, unsigned permissions)
{
    atomic_fetch_add(&parent->refs, 1);
    a->parent = parent;
    a->prefixes = parent->prefixes;
    a->public = parent->public;
    a->permissions = parent->permissions & permissions;
    a->is_disabled |= parent->is_disabled;
    a->has_policies |= parent->has_policies;
    expire_with(a, parent);
}

struct account *account_new_session(struct account *parent, const char *access_key,
                                    const char *secret, uint64_t expires_ms, const char *policy)
{
    struct account *a =
        xcalloc(1, sizeof *a + strlen(access_key) + strlen(secret) + strlen(policy) + 3);
    atomic_init(&a->refs, 1);
    a->is_session = true;
    a->name = parent->name;
    a->expires_ms = expires_ms;
    a->display_name = parent->display_name;
    a->is_console = parent->is_console;
    inherit(a, parent, RIGHT_READ | RIGHT_WRITE | (parent->display_name ? RIGHT_ADMIN : 0));

    char *secret_copy = stpcpy(a->line, access_key) + 1;
    char *policy_copy = stpcpy(secret_copy, secret) + 1;
    a->secret = secret_copy;
    a->policy_text = *policy ? memcpy(policy_copy, policy, strlen(policy) + 1) : NULL;
    return a;
}

const char *account_session_key(const struct account *a)
{
    return a && a->is_session ? a->line : NULL;
}

const char *account_policy_text(const struct account *a)
{
    return a ? a->policy_text : NULL;
}

void account_set_policy(struct account *a, void *policy, void (*free_policy)(void *policy))
{
    a->policy = policy;
    a->free_policy = free_policy;
}

const struct account *account_parent(const struct account *a)
{
    return a->parent;
}

const char *account_principal(const struct account *a)
{
    while (a && a->parent)
        a = a->parent;
    return account_name(a);
}

bool account_is_restricted(const struct account *a)
{
    return a->policy_text || a->details[DETAIL_POLICIES] || a->details[DETAIL_DOCUMENT];
}

const void *account_policy(const struct account *a, size_t i)
{
    if (a->attached)
        return a->attached[i] ? a->attached[i]->policy : NULL;
    return i ? NULL : a->policy;
}

const char *account_policy_name(const struct account *a, size_t i)
{
    return a->attached ? a->attached[i]->name + strlen(POLICY_ENTRY) : NULL;
}

bool account_has_policies(const struct account *a)
{
    return a && a->has_policies;
}

bool account_is_disabled(const struct account *a)
{
    return a && a->is_disabled;
}

const char *account_detail(const struct account *a, enum account_detail detail)
{
    return a->details[detail];
}

const char *account_name(const struct account *a)
{
    return a ? a->name : "larder";
}

const char *account_display_name(const struct account *a)
{
    return a && a->display_name ? a->display_name : account_name(a);
}

bool account_is_web_identity(const struct account *a)
{
    return a && a->display_name;
}

const char *account_claims(const struct account *a)
{
    return account_is_web_identity(a) ? (a->is_session ? a->parent : a)->claims : "";
}

bool account_is_console_session(const struct account *a)
{
    return a && a->is_console;
}

const char *account_secret(const struct account *a)
{
    return a->secret;
}

bool account_is_anonymous(const struct account *a)
{
    return a && strcmp(a->name, ANONYMOUS) == 0;
}

unsigned account_permissions(const struct account *a)
{
    return a->permissions;
}

uint64_t account_expires_ms(const struct account *a)
{
    return a->expires_ms;
}

const char *account_next_prefix(const struct account *a, const char *previous)
{
    size_t at = previous ? (size_t)(previous - a->prefixes.data) + strlen(previous) + 1 : 0;
    return at < a->prefixes.len ? a->prefixes.data + at : NULL;
}

/* Returns whether one of the account's prefixes covers `key`. With `or_longer`, a prefix that
 * starts with `key` matches too. */
static bool has_prefix(const struct account *a, const char *key, size_t len, bool or_longer)
{
    for (size_t at = 0; at < a->prefixes.len;) {
        const char *prefix = a->prefixes.data + at;
        size_t n = strlen(prefix);
        if ((n <= len || or_longer) && memcmp(prefix, key, n < len ? n : len) == 0)
            return true;
        at += n + 1;
    }
    return a->prefixes.len == 0;
}

/* Returns the account's permissions for `key`, including those that it shares with anonymous users.
 * `or_longer` is passed to has_prefix(). */
static unsigned granted(const struct account *a, const char *key, size_t len, bool or_longer)
{
    if (a->is_disabled || a->permissions == RIGHT_POLICY)
        return 0;
    unsigned own =
        has_prefix(a, key, len, or_longer) ? a->permissions & ~(unsigned)RIGHT_METRICS : 0;
    unsigned shared = a->public ? a->public->permissions & RIGHT_READ & ~own : 0;
    return shared && has_prefix(a->public, key, len, or_longer) ? own | shared : own;
}

bool account_may_by_policy(const struct account *a, enum right right, const char *key, size_t len)
{
    return !a || (granted(a, key, len, false) & right) == right;
}

bool account_may(const struct account *a, enum right right, const char *key, size_t len)
{
    return !(right & RIGHT_ADMIN && account_has_policies(a)) &&
           account_may_by_policy(a, right, key, len);
}

bool account_may_read_metrics(const struct account *a)
{
    return account_may(a, RIGHT_ADMIN, "/", 1) || a->permissions & RIGHT_METRICS;
}

bool account_may_see(const struct account *a, const char *prefix, size_t len)
{
    return !a || granted(a, prefix, len, true);
}

bool account_may_discover(const struct account *a, const char *prefix, size_t len)
{
    return !a || granted(a, prefix, len, true) & ~(unsigned)RIGHT_DOWNLOAD;
}

/* --- Parsing the file. A `const char *` result is an error message, or NULL on success. --- */

unsigned credentials_permission(const char *word)
{
    if (strcasecmp(word, "keys") == 0)
        return RIGHT_READ | RIGHT_WRITE | RIGHT_ADMIN | RIGHT_KEYS;
    if (strcasecmp(word, "admin") == 0)
        return RIGHT_READ | RIGHT_WRITE | RIGHT_ADMIN;
    if (strcasecmp(word, "write") == 0)
        return RIGHT_WRITE;
    if (strcasecmp(word, "download") == 0)
        return RIGHT_DOWNLOAD;
    if (strcasecmp(word, "metrics") == 0)
        return RIGHT_METRICS;
    if (strcasecmp(word, "ciphertext") == 0)
        return RIGHT_READ | RIGHT_CIPHERTEXT;
    return strcasecmp(word, "read") == 0 ? RIGHT_READ : 0;
}

void credentials_take_metrics_mark(unsigned *permissions, struct buf *prefixes, size_t at)
{
    /*
     * The offset 0 means that the mark is the only prefix. It then counts only on a "download"
     * line.
     */
    if (!at && *permissions != RIGHT_DOWNLOAD)
        return;
    *permissions = at ? *permissions | RIGHT_METRICS : RIGHT_METRICS;
    buf_truncate(prefixes, at);
}

void credentials_take_ciphertext_mark(unsigned *permissions, struct buf *prefixes, size_t at)
{
    if (!at || !(*permissions & RIGHT_LIST))
        return;

    const char *last = buf_text(prefixes) + at;

    /* A prefix starts with a space in a struct account_text, but not in a struct account. */
    if (strcmp(last + (*last == ' '), CREDENTIALS_CIPHERTEXT_MARK) == 0) {
        *permissions |= RIGHT_CIPHERTEXT;
        buf_truncate(prefixes, at);
    }
}

bool credentials_parse_time(const char *text, uint64_t *ms)
{
    char start[ISO_TIME_TEXT];
    (void)snprintf(start, sizeof start, "%.11sT00:00:00", text);
    if (!iso_time_parse(text, ms) && !iso_time_parse(start, ms))
        return false;
    *ms -= *ms % 1000;
    return *ms > 0;
}

static bool names_expiry(const char *word)
{
    return strncasecmp(word, CREDENTIALS_EXPIRES, strlen(CREDENTIALS_EXPIRES)) == 0;
}

static const char *add_permission(struct account *a, const char *word)
{
    a->permissions |= credentials_permission(word);
    if (credentials_permission(word))
        return NULL;

    if (!names_expiry(word))
        return "the third word must list permissions: download, read, write, admin, keys, "
               "metrics or ciphertext, separated by commas";

    if (account_is_anonymous(a))
        return "the access key 'anonymous' cannot expire";

    bool is_valid = !a->expires_ms &&
                    credentials_parse_time(word + strlen(CREDENTIALS_EXPIRES), &a->expires_ms);
    if (!is_valid)
        return "give one expiry date, as in read,expires=2030-01-31 or "
               "read,expires=2030-01-31T12:00:00Z";
    return NULL;
}

static const char *add_prefix(struct account *a, const char *word)
{
    /*
     * Refuse "read", "write" and "admin", which probably belong to the list of permissions. The
     * other permissions are newer, so an older file may have their names as prefixes.
     */
    unsigned named = credentials_permission(word);
    bool is_permission =
        named > RIGHT_DOWNLOAD && !(named & (RIGHT_KEYS | RIGHT_METRICS | RIGHT_CIPHERTEXT));
    if (is_permission || *word == ',' || names_expiry(word))
        return "separate permissions with commas, as in read,write; if this is a prefix, start it "
               "with '/'";

    if (strpbrk(word, "*,;\"\\") || word[strlen(word) - 1] == '\'' || strstr(word, "://"))
        return "write prefixes like /bucket/folder/, separated by spaces, and without s3://, "
               "quotes, '*', ',', ';' or '\\' (percent-encode such characters: %2A, %2C, %20)";

    char prefix[KEY_MAX + 1] = "/";
    word += *word == '/';
    long len = key_decode(prefix + 1, KEY_MAX - 1, word, strlen(word));
    if (len < 0 || memchr(prefix + 1, 0, (size_t)len))
        return "a prefix is too long, or has an invalid escape (write '%' as %25)";

    /* The length includes the leading '/' and the NUL. */
    buf_add(&a->prefixes, prefix, (size_t)len + 2);
    return NULL;
}

/* Reads up to the next mark or comment, and returns its first word. Returns NULL on failure. */
static char *add_detail_words(struct account *a, char **at, uint64_t *expires_ms)
{
    char *word = text_next_word(at);
    for (; *word && *word != '#'; word = text_next_word(at)) {
        bool ok;
        if (names_expiry(word))
            ok = credentials_parse_time(word + strlen(CREDENTIALS_EXPIRES), expires_ms);
        else
            ok = account_details_parse_word(a->details, word);
        if (!ok)
            return NULL;
    }
    return word;
}

/* Examines a line with DETAILS_MARK, before its details replace its permissions and prefixes. */
static bool is_misleading(const struct account *a)
{
    /* If a policy's line were refused, a built-in policy could take its place. */
    if (a->is_disabled || policy_entry_has_builtin_name(a->name))
        return false;
    if (!account_details_replace_permissions(a->details))
        return a->permissions == RIGHT_DOWNLOAD && !a->prefixes.len;

    for (const char *at = NULL; (at = account_next_prefix(a, at));)
        if (strcmp(at, DETAILS_PREFIX) != 0 && strcmp(at, "/") != 0)
            return true;
    return false;
}

/* Reads the words after DETAILS_MARK. The account's expiry time is normally among them, while its
 * permissions have DETAILS_GUARD_MS. If an earlier release has replaced that guard with a real
 * expiry time, that time counts. */
static const char *add_details(struct account *a, char *at)
{
    uint64_t expires_ms = 0;
    char *word = add_detail_words(a, &at, &expires_ms);
    bool has_lists = a->details[DETAIL_POLICIES] || a->details[DETAIL_GROUPS];

    /* What precedes GROUPS_MARK is a disguise (account_details.h), and the real details follow
     * it. */
    bool was_disguised = false;
    if (word && strcmp(word, GROUPS_MARK) == 0)
        was_disguised = account_details_remove_disguise(a->name, a->details);
    if (was_disguised) {
        if (has_lists)
            return "'policies=' and 'groups=' must follow " GROUPS_MARK;
        word = add_detail_words(a, &at, &expires_ms);
        if (word && !a->details[DETAIL_POLICIES])
            return "'policies=' must follow " GROUPS_MARK;
    }

    if (!word)
        return "a word after " DETAILS_MARK " is not valid; see larder-files(5)";
    if (strcmp(word, DETAILS_MARK) == 0 || strcmp(word, CREDENTIALS_KEYS_MARK) == 0)
        return "no other mark can follow " DETAILS_MARK;

    a->comment_at = (size_t)(word - a->line);
    if (a->expires_ms <= DETAILS_GUARD_MS)
        a->expires_ms = expires_ms;
    a->is_disabled = a->details[DETAIL_STATUS];
    a->has_policies = account_is_restricted(a);
    a->is_misleading = is_misleading(a);
    if (account_details_replace_permissions(a->details)) {
        a->permissions = RIGHT_POLICY;
        buf_free(&a->prefixes);
    }

    return account_details_check(a->name, a->details);
}

/* Adds the prefixes on the rest of the line. Rejects "/my files/", which was probably meant as one
 * prefix but would grant access to "/my" and "/files/". */
static const char *add_prefixes(struct account *a, char *at)
{
    const char *error = NULL;
    bool unfinished = false; /* The previous prefix does not end with '/'. */
    size_t last = 0;         /* The offset of the last prefix in `a->prefixes`. */

    char *word = text_next_word(&at);
    for (; !error && *word && *word != '#'; word = text_next_word(&at)) {
        if (unfinished && *word != '/')
            return "write a space in a prefix as %20, or start the next prefix with '/'";
        last = a->prefixes.len;
        error = add_prefix(a, word);
        credentials_take_ciphertext_mark(&a->permissions, &a->prefixes, last);
        unfinished = word[strlen(word) - 1] != '/';
    }

    if (!error && a->prefixes.len && a->permissions == RIGHT_METRICS)
        return "the metrics permission alone covers no keys, so it takes no prefixes";
    if (!error && strcmp(buf_text(&a->prefixes) + last, CREDENTIALS_METRICS_MARK) == 0)
        credentials_take_metrics_mark(&a->permissions, &a->prefixes, last);

    /* The keys permission counts only together with the admin permission. */
    while (!error && strcmp(word, CREDENTIALS_KEYS_MARK) == 0) {
        a->permissions |= a->permissions & RIGHT_ADMIN ? RIGHT_KEYS : 0;
        word = text_next_word(&at);
    }

    if (error)
        return error;

    if (strcmp(word, DETAILS_MARK) == 0)
        return add_details(a, at);
    a->comment_at = (size_t)(word - a->line);
    return NULL;
}

/* Makes the account a disabled user or group without policies, or a policy that denies everything.
 * If its name allows no details, it only gets a prefix that covers no object. */
static const char *grant_nothing(struct account *a)
{
    static char none[] = "", disabled[] = STATUS_DISABLED, deny_all[] = POLICY_DENY_ALL;
    char *details[DETAIL_COUNT] = {};
    if (policy_entry_name(a->name) && !group_entry_name(a->name)) {
        details[DETAIL_DOCUMENT] = deny_all;
    } else {
        details[DETAIL_POLICIES] = none;
        details[DETAIL_STATUS] = disabled;
    }

    a->has_policies = !account_details_check(a->name, details);
    for (enum account_detail i = 0; i < DETAIL_COUNT; i++)
        a->details[i] = a->has_policies ? details[i] : NULL;
    a->is_disabled = a->details[DETAIL_STATUS];
    if (a->expires_ms <= DETAILS_GUARD_MS)
        a->expires_ms = 0;

    a->permissions = a->has_policies ? RIGHT_POLICY : RIGHT_DOWNLOAD;
    buf_free(&a->prefixes);
    if (a->has_policies)
        return NULL;
    return add_prefix(a, DETAILS_PREFIX);
}

/* Reads all that follows the permissions. `line` is an unchanged copy of `a->line`.
 *
 * A line with a mistyped mark must still load, because an earlier release may have stored it. Its
 * comment is dropped, so that an admin can give the access key new policies and enable it. */
static const char *add_scope(struct account *a, char *at, const char *line)
{
    a->is_mistyped =
        account_marks_mistyped_in_name(a->name) || account_marks_mistyped_in_prefixes(at);
    a->comment_at = strlen(line);

    const char *error = add_prefixes(a, at);
    bool lacks_details = !error && policy_entry_name(a->name) && !a->has_policies;
    const char *comment = line + a->comment_at;

    /* If the keys mark has no effect, the words after it may be meant as prefixes or as a comment.
     * Earlier releases stored them as prefixes. */
    bool is_ambiguous = *comment && *comment != '#' && !(a->permissions & RIGHT_KEYS);

    a->is_mistyped |= lacks_details || is_ambiguous || account_marks_mistyped_in_comment(comment);
    if (!a->is_mistyped)
        return error;

    a->comment_at = strlen(line);
    a->is_misleading = false;
    return grant_nothing(a);
}

bool credentials_is_encoded_secret(const char *word)
{
    if (strncmp(word, CREDENTIALS_SPACES_MARK, strlen(CREDENTIALS_SPACES_MARK)) != 0)
        return false;
    for (const char *at = word; (at = strchr(at, '%')); at++)
        if (strncmp(at, "%20", 3) != 0 && strncmp(at, "%25", 3) != 0)
            return false;
    return strstr(word, "%20") != NULL;
}

void credentials_add_secret(struct buf *line, const char *secret)
{
    bool has_spaces = strchr(secret, ' ');
    buf_adds(line, has_spaces ? CREDENTIALS_SPACES_MARK : "");
    for (const char *at = secret; *at; at++)
        if (has_spaces && (*at == ' ' || *at == '%'))
            key_encode(line, at, 1);
        else
            buf_addc(line, *at);
}

const char *credentials_decode_secret(char *word)
{
    if (!credentials_is_encoded_secret(word))
        return word;

    char *secret = word + strlen(CREDENTIALS_SPACES_MARK);
    long len = key_decode(secret, strlen(secret), secret, strlen(secret));
    assert(len > 0);
    secret[len] = 0;
    return secret;
}

static const char *parse_account(struct account *a, const char *line)
{
    char *at = a->line;
    a->name = text_next_word(&at);
    char *secret = text_next_word(&at);
    char *permissions = text_next_word(&at);
    if (!*permissions)
        return "expected ACCESS-KEY SECRET PERMISSIONS [PREFIX...]";

    if (strpbrk(a->name, "/:,\""))
        return "an access key cannot contain '/', ':', ',' or quotes";
    if (strchr("\"'", *secret) && secret[strlen(secret) - 1] == *secret)
        return "write the secret key without quotes";

    a->secret = credentials_decode_secret(secret);
    if (strcasecmp(a->name, ANONYMOUS) == 0)
        a->name = ANONYMOUS;
    if (account_is_anonymous(a) != (strcmp(a->secret, "-") == 0))
        return "the secret key must be '-' for anonymous, and only for anonymous";

    while (permissions) {
        const char *error = add_permission(a, strsep(&permissions, ","));
        if (error)
            return error;
        if (permissions && !*permissions) /* A space follows the comma. */
            permissions = text_next_word(&at);
    }

    if (!a->permissions)
        return "name a permission before the expiry date";
    return add_scope(a, at, line);
}

static int by_name(const void *a, const void *b)
{
    return strcmp(account_name(a), account_name(b));
}

static void release(void *account)
{
    account_release(account);
}

struct parser {
    void *accounts;         /* The root of a tsearch() tree. */
    struct account *newest; /* The start of a list of the same accounts. */
    account_visitor *visit; /* May be NULL. */
    void *arg;
    /* The file is being written, so a last line without a line ending may still lack its
     * prefixes. */
    bool is_unfinished;
    bool has_skipped; /* There was such a line. */
    bool omits_place; /* The message for an invalid line has only the cause. */
};

static const char *add_account(struct parser *parser, const char *line, unsigned number)
{
    void **accounts = &parser->accounts;
    size_t size = strlen(line) + 1;
    struct account *a = xcalloc(1, sizeof *a + size);
    atomic_init(&a->refs, 1);
    memcpy(a->line, line, size);

    const char *error = parse_account(a, line);
    if (!error && tfind(a, accounts, by_name))
        error = "an earlier line has the same access key";
    if (error) {
        account_release(a);
        return error;
    }

    (void)allocated(tsearch(a, accounts, by_name));
    a->next = parser->newest;
    parser->newest = a;

    const struct account_line parsed = {number, a, line + a->comment_at, a->is_mistyped,
                                        a->is_misleading};
    if (parser->visit)
        parser->visit(parser->arg, &parsed);
    return NULL;
}

static enum status parse_text(struct parser *parser, struct buf *text, const char *path,
                              struct buf *why)
{
    if (strlen(buf_text(text)) != text->len) {
        buf_addf(why, "%s is not a text file: it contains a NUL byte", path);
        return ST_BAD_REQUEST;
    }

    /* A CR separates lines only if the file has no LF. */
    const char *line_end = strchr(buf_text(text), '\n') ? "\n" : "\r";
    char *rest = text->data;
    for (unsigned number = 1; rest; number++) {
        const char *line = text_trim(strsep(&rest, line_end));
        if (!*line || *line == '#')
            continue;

        parser->has_skipped = parser->is_unfinished && !rest;
        if (parser->has_skipped)
            continue;

        const char *error = add_account(parser, line, number);
        if (!error)
            continue;

        if (!parser->omits_place)
            buf_addf(why, "%s, line %u: ", path, number);
        buf_adds(why, error);
        return ST_BAD_REQUEST;
    }
    return ST_OK;
}

static enum status parse(struct parser *parser, const struct buf *content, const char *path,
                         struct buf *why)
{
    SCOPED_BUF text = {};
    if (!text_decode(&text, buf_text(content), content->len)) {
        buf_addf(why, "cannot read %s: " CREDENTIALS_NO_UTF16, path);
        return ST_BAD_REQUEST;
    }
    return parse_text(parser, &text, path, why);
}

enum status credentials_scan_eager(const struct buf *content, const char *path,
                                   account_visitor *visit, void *arg, struct buf *why)
{
    struct parser parser = {.visit = visit, .arg = arg, .omits_place = !path};
    enum status st = parse(&parser, content, path ? path : "the line", why);
    tdestroy(parser.accounts, release);
    return st;
}

/* --- Linking the accounts of a set, which saves further lookups in every request --- */

static struct account *find_in(void *const *tree, const char *name)
{
    struct account **node = tfind(&(struct account){.name = name}, tree, by_name);
    return node ? *node : NULL;
}

/* Adds the built-in policies that no stored policy overrides. */
static void add_builtin_policies(struct parser *parser)
{
    SCOPED_BUF line = {};
    for (const struct builtin_policy *at = builtin_policies; at->name; at++) {
        buf_clear(&line);
        buf_addf(&line, POLICY_ENTRY "%s", at->name);
        if (find_in(&parser->accounts, buf_text(&line)))
            continue;

        buf_addf(&line, " none download " DETAILS_MARK " dialect=" DIALECT_MINIO " document=%s",
                 at->document);
        const char *error = add_account(parser, line.data, 0);
        assert(!error);
        parser->newest->is_builtin = true;
    }
}

/* Links a user or group to its named policies. It gets the permissions for every action, so that
 * only its policies limit it. Its `attached` stays NULL if a policy is invalid, if there are too
 * many, or if one is missing and `skips_missing` is false. */
static void attach_policies(void *const *tree, struct account *user, bool skips_missing)
{
    char entry[POLICY_ENTRY_SIZE];
    const char *list = user->details[DETAIL_POLICIES];
    user->permissions = RIGHT_READ | RIGHT_WRITE | RIGHT_ADMIN;

    user->attached = xcalloc(POLICIES_ATTACHED_MAX + 1, sizeof(struct account *));
    for (size_t count = 0; policy_list_next(&list, entry);) {
        struct account *policy = find_in(tree, entry);
        bool has_lost_override =
            policy && policy->is_builtin &&
            policy_list_has(user->details[DETAIL_OVERRIDES], policy_entry_name(entry));
        if (has_lost_override)
            policy = NULL;

        if (!policy && skips_missing)
            continue;
        if (!policy || !policy->policy || count == POLICIES_ATTACHED_MAX) {
            detach_policies(user);
            break;
        }

        atomic_fetch_add(&policy->refs, 1);
        user->attached[count++] = policy;
    }
}

static bool is_group(const struct account *a)
{
    return a->details[DETAIL_POLICIES] && group_entry_name(a->name);
}

/* This is also true for a group, which doubles as a policy that denies everything. */
static bool is_named_policy(const struct account *a)
{
    return policy_entry_name(a->name) != NULL;
}

/* Adds the policies of its groups to a user's own, each only once. A disabled group adds itself
 * instead, as a policy that denies everything. If a group or a policy is missing, the user is
 * disabled, so that not even a bucket's policy can allow what the missing one has denied. */
static void join_groups(void *const *tree, struct account *user)
{
    char entry[GROUP_ENTRY_SIZE];
    struct account *all[(GROUPS_JOINED_MAX + 1) * POLICIES_ATTACHED_MAX];
    size_t count = 0;
    const char *list = user->details[DETAIL_GROUPS];

    /* Collect the policies of the user itself, and then those of each group. */
    for (struct account *holder = user;; holder = find_in(tree, entry)) {
        if (!holder || !holder->attached || (holder != user && !holder->policy)) {
            user->is_disabled = true;
            return;
        }

        expire_with(user, holder);
        if (holder != user && holder->is_disabled)
            all[count++] = holder;
        for (struct account **at = holder->attached; !holder->is_disabled && *at; at++) {
            if ((*at)->last_member != user)
                all[count++] = *at;
            (*at)->last_member = user;
        }

        if (!groups_next(&list, entry))
            break;
    }

    detach_policies(user);
    user->attached = xcalloc(count + 1, sizeof(struct account *));
    for (size_t i = 0; i < count; i++) {
        atomic_fetch_add(&all[i]->refs, 1);
        user->attached[i] = all[i];
    }
}

/* Lets a service account inherit from its parent, or disables it if it has no valid parent. It
 * never inherits the keys permission, with which it could add an access key that outlives the
 * parent. A lasting link is also disabled if its parent has been rotated. */
static void link_to_parent(const struct parser *parser, struct account *a)
{
    struct account *parent = find_in(&parser->accounts, a->details[DETAIL_PARENT]);
    bool has_valid_parent = parent && !parent->details[DETAIL_PARENT] && !is_named_policy(parent) &&
                            !account_is_anonymous(parent);
    if (!has_valid_parent ||
        (link_entry_name(a->name) && !link_secret_matches(a->secret, parent->secret)))
        a->is_disabled = true;
    else
        inherit(a, parent,
                RIGHT_READ | RIGHT_WRITE | RIGHT_ADMIN | (a->has_policies ? 0 : RIGHT_METRICS));
}

/* Parses the policies, and links each account to the anonymous account, its policies, its groups
 * and its parent, in that order. */
static void link_accounts(struct parser *parser, const struct policy_reader *reader)
{
    struct account *a, *anonymous = find_in(&parser->accounts, ANONYMOUS);
    if (parser->accounts)
        add_builtin_policies(parser);

    for (a = parser->newest; a; a = a->next) {
        const char *document = is_group(a) ? POLICY_DENY_ALL : a->details[DETAIL_DOCUMENT];
        if (reader && document)
            account_set_policy(a, reader->parse(document, a->details[DETAIL_DIALECT]),
                               reader->free);

        bool shares_public_access = anonymous && anonymous->permissions & RIGHT_READ &&
                                    a != anonymous && a->permissions != RIGHT_POLICY;
        if (shares_public_access) {
            a->public = anonymous;
            atomic_fetch_add(&anonymous->refs, 1);
        }
    }

    for (a = parser->newest; a; a = a->next)
        if (a->details[DETAIL_POLICIES])
            attach_policies(&parser->accounts, a, false);

    for (a = parser->newest; a; a = a->next)
        if (a->details[DETAIL_GROUPS])
            join_groups(&parser->accounts, a);

    for (a = parser->newest; a; a = a->next)
        if (a->details[DETAIL_PARENT])
            link_to_parent(parser, a);
}

/* --- The set --- */

/* Appends the decoded content, without a last line that the parser has skipped. */
static bool add_parsed_text(const struct parser *parser, const struct buf *content,
                            struct buf *text)
{
    if (!text_decode(text, buf_text(content), content->len))
        return false;
    const char *end = strrchr(text->data, strchr(text->data, '\n') ? '\n' : '\r');
    if (parser->has_skipped && end)
        buf_truncate(text, (size_t)(end - text->data) + 1);
    return true;
}

enum status credentials_read(const char *path, bool is_reload, bool is_optional, struct buf *text,
                             struct buf *why)
{
    SCOPED_BUF content = {};
    bool is_finished;
    enum status st = file_writers_read(path, &content, &is_finished);
    struct parser parser = {.is_unfinished = !is_finished};

    if (st == ST_NOT_FOUND && is_optional)
        st = ST_OK;
    else if (st)
        buf_addf(why, "cannot read %s: %s", file_advice_secret_name(path),
                 st == ST_CORRUPT ? "it is larger than " EDITED_FILE_MAX_TEXT
                                  : file_advice_unreadable(path, errno));
    else if (is_finished || !is_reload)
        st = parse(&parser, &content, path, why);

    /* A reload has not parsed a file that is being written, so it has no accounts here. */
    if (!st && !is_finished && !parser.accounts) {
        buf_addf(why, "a process has %s open for writing, and must close it first", path);
        st = ST_LOCKED;
    } else if (!st && parser.has_skipped) {
        buf_addf(why, "a process has %s open for writing, so its last line is ignored for now",
                 path);
    } else if (!st && !parser.accounts && !is_optional) {
        buf_addf(why,
                 "%s has no access keys; run 'larder key add', or add a line ACCESS-KEY SECRET "
                 "PERMISSIONS [PREFIX...]",
                 path);
        st = ST_BAD_REQUEST;
    }

    if (!st && parser.accounts && !add_parsed_text(&parser, &content, text)) {
        buf_addf(why, "cannot read %s: " CREDENTIALS_NO_UTF16, path);
        st = ST_BAD_REQUEST;
    }

    tdestroy(parser.accounts, release);
    return st;
}

struct credentials *credentials_new(const struct policy_reader *reader)
{
    struct credentials *c = xcalloc(1, sizeof *c);
    pthread_mutex_init(&c->lock, NULL);
    c->reader = reader;
    return c;
}

bool credentials_replace(struct credentials *c, const struct buf *lines, const char *why_incomplete)
{
    struct parser parser = {};
    SCOPED_BUF why = {};
    bool ok = parse(&parser, lines, "", &why) == ST_OK;
    if (ok) {
        link_accounts(&parser, c->reader);
    } else {
        tdestroy(parser.accounts, release);
        parser.accounts = NULL;
    }

    pthread_mutex_lock(&c->lock);
    void *old = c->accounts;
    c->accounts = parser.accounts;
    c->version++;
    c->why_incomplete =
        ok ? why_incomplete
           : "this release cannot parse the store's access keys; upgrade this master";
    pthread_mutex_unlock(&c->lock);

    tdestroy(old, release);
    return ok;
}

enum status credentials_open(struct credentials **opened, const char *path, struct buf *why)
{
    SCOPED_BUF text = {};
    enum status st = credentials_read(path, false, false, &text, why);
    if (st) {
        *opened = NULL;
        return st;
    }

    *opened = credentials_new(NULL);
    if (credentials_replace(*opened, &text, NULL))
        return ST_OK;

    buf_addf(why, "cannot read %s: it has an invalid line", path);
    credentials_free(*opened);
    *opened = NULL;
    return ST_BAD_REQUEST;
}

const char *credentials_why_incomplete(const struct credentials *c)
{
    return c->why_incomplete;
}

bool credentials_are_empty(struct credentials *c)
{
    SCOPED_LOCK(&c->lock);
    return !c->accounts;
}

/* Every request calls this function, so it writes only once per second. */
void credentials_set_time(struct credentials *c, uint64_t now_ms)
{
    if (c->now_s != now_ms / 1000)
        c->now_s = now_ms / 1000;
}

bool credentials_have_expired(const struct credentials *c, const struct account *a, uint64_t ago_ms)
{
    return a->is_disabled ||
           (a->expires_ms && a->expires_ms / 1000 + (ago_ms + 999) / 1000 <= c->now_s);
}

void credentials_free(struct credentials *c)
{
    if (!c)
        return;
    tdestroy(c->accounts, release);
    pthread_mutex_destroy(&c->lock);
    free(c);
}

bool credentials_find(struct credentials *c, const char *access_key, struct account **found)
{
    *found = NULL;
    if (access_key && strcmp(access_key, ANONYMOUS) == 0)
        return false;

    struct account wanted = {.name = access_key ? access_key : ANONYMOUS};
    SCOPED_LOCK(&c->lock);
    struct account **node = tfind(&wanted, &c->accounts, by_name);
    if (node && !is_named_policy(*node)) {
        *found = *node;
        atomic_fetch_add(&(*found)->refs, 1);
    }
    return *found != NULL;
}

/* Returns whether the set has this policy. It does not count if its document is `except`. */
static bool have_policy(struct credentials *c, const char *name, const char *except)
{
    char entry[POLICY_ENTRY_SIZE];
    (void)snprintf(entry, sizeof entry, POLICY_ENTRY "%s", name);

    SCOPED_LOCK(&c->lock);
    const struct account *a = find_in(&c->accounts, entry);
    return a &&
           !(except && a->details[DETAIL_DOCUMENT] && !strcmp(a->details[DETAIL_DOCUMENT], except));
}

bool credentials_have_policy(struct credentials *c, const char *name)
{
    return have_policy(c, name, NULL);
}

bool credentials_have_own_policy(struct credentials *c, const char *name)
{
    return have_policy(c, name, builtin_policy(name));
}

static struct account *new_identity(const struct web_identity *identity, const char *secret)
{
    const char *policies = identity->policies ? identity->policies : "";
    const char *claims = identity->claims ? identity->claims : "";
    struct account *a = xcalloc(
        1, sizeof *a + strlen(identity->principal) + strlen(identity->display_name) +
               strlen(secret) + strlen(identity->salt) + strlen(policies) + strlen(claims) + 5);

    atomic_init(&a->refs, 1);
    a->permissions = RIGHT_READ | RIGHT_WRITE | RIGHT_ADMIN;
    a->is_console = identity->is_console;
    a->has_policies = identity->policies;

    /* The strings follow each other in `line`. */
    char *at = a->line;
    a->name = at;
    at = stpcpy(at, identity->principal) + 1;
    a->display_name = at;
    at = stpcpy(at, identity->display_name) + 1;
    a->secret = at;
    at = stpcpy(stpcpy(at, secret), identity->salt) + 1;
    a->claims = at;
    at = stpcpy(at, claims) + 1;
    if (a->has_policies)
        a->details[DETAIL_POLICIES] = memcpy(at, policies, strlen(policies) + 1);
    return a;
}

struct account *credentials_new_identity(struct credentials *c, const struct web_identity *identity)
{
    SCOPED_LOCK(&c->lock);
    const struct account *entry = find_in(&c->accounts, identity->secret_entry);
    if (!entry)
        return NULL;

    struct account *a = new_identity(identity, entry->secret);
    a->version = c->version;

    /*
     * A missing policy is skipped only if the set is complete. Otherwise that policy may exist, and
     * may have a Deny.
     */
    if (a->has_policies)
        attach_policies(&c->accounts, a, !c->why_incomplete);
    return a;
}

static bool have_same_details(const struct account *a, const struct account *b)
{
    for (enum account_detail i = 0; i < DETAIL_COUNT; i++)
        if (a->details[i] && b->details[i] ? strcmp(a->details[i], b->details[i]) != 0
                                           : a->details[i] != b->details[i])
            return false;
    return true;
}

/* Returns whether two accounts have the same secret key, and grant the same. Either may be NULL. */
static bool is_same(const struct account *a, const struct account *b)
{
    if (a == b || !a || !b)
        return a == b;
    if (!have_same_details(a, b) || !a->attached != !b->attached ||
        a->is_disabled != b->is_disabled)
        return false;

    for (size_t i = 0; a->attached && (a->attached[i] || b->attached[i]); i++)
        if (!a->attached[i] || !b->attached[i] ||
            !have_same_details(a->attached[i], b->attached[i]))
            return false;

    return strcmp(a->secret, b->secret) == 0 && a->permissions == b->permissions &&
           a->expires_ms == b->expires_ms && buf_equal(&a->prefixes, &b->prefixes);
}

bool credentials_still_have(struct credentials *c, const struct account *a)
{
    a = a->is_session ? a->parent : a;
    SCOPED_LOCK(&c->lock);
    struct account **node = tfind(a, &c->accounts, by_name);
    bool has;
    if (a->display_name)
        has = a->version == c->version;
    else if (a == &nobody)
        has = !node;
    else
        has = node && is_same(*node, a) && is_same((*node)->public, a->public) &&
              is_same((*node)->parent, a->parent);
    return has;
}
