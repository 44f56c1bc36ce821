/* Finds the command that the user may have meant; see suggestions.h. */
#include "tools/larder/terminal/suggestions.h"

#include <ctype.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/buf.h"
#include "common/base/text.h"

/* --- The commands of other programs --- */

static const struct {
    const char *words, *advice;
} equivalents[] = {
    {"mb|mkdir|create-bucket|add-bucket|make-bucket",
     "To create a bucket, run 'larder bucket NAME --create'"},
    {"rb|rmdir|delete-bucket|remove-bucket",
     "To remove an empty bucket, run 'larder bucket NAME --remove'"},
    {"buckets|list-buckets", "To list the buckets, run 'larder bucket'"},
    {"search|locate", "To search for objects, run 'larder find --name TEXT'"},
    {"list|dir|tree|list-objects|list-objects-v2", "To list keys, run 'larder ls [PREFIX]'"},
    {"cat|head", "To print an object, run 'larder get KEY'"},
    {"download|get-object", "To download an object, run 'larder get KEY FILE'"},
    {"upload|put-object", "To store a file, run 'larder put KEY FILE'"},
    {"pipe", "To store standard input, run 'larder put KEY'"},
    {"copy|copy-object", "To copy an object within the store, run 'larder cp KEY NEW'"},
    {"move|rename", "To rename an object, run 'larder mv KEY NEW'"},
    {"delete|del|remove|delete-object", "To delete an object, run 'larder rm KEY'"},
    {"head-object|tag|legalhold", "To see an object's details, run 'larder stat KEY'"},
    {"mirror", "To upload a directory, run 'larder sync DIR PREFIX/'. To download a folder, run "
               "'larder get -r PREFIX/ DIR'. 'larder import' copies from another store"},
    {"replicate", "To keep a copy at another site, run 'larder offsite setup TARGET'"},
    {"presign", "To make a URL for an object, run 'larder share KEY'"},
    {"anonymous|public|website", "To let anyone download, run 'larder bucket NAME --public on'"},
    {"quota", "To limit a bucket's size, run 'larder bucket NAME --quota 10G'"},
    {"ilm|lifecycle", "To let objects expire, run 'larder bucket NAME --expire 30d'"},
    {"retention", "To lock new objects, run 'larder bucket NAME --retention 30d'"},
    {"cors", "To allow requests from a web page, run 'larder bucket NAME --cors ORIGIN'"},
    {"event", "To send events to a webhook, run 'larder bucket NAME --notify TARGET'"},
    {"versioning", "To keep old versions, run 'larder bucket NAME --versioning on'"},
    {"version", "To print larder's version, run 'larder --version'. To keep old versions of "
                "objects, run 'larder bucket NAME --versioning on'"},
    {"user|users|keys|accesskey|svcacct|iam|add-user|add-key|create-user|create-key|list-users",
     "A user is an access key here: run 'larder key add NAME' or 'larder key list'"},
    {"policy|group", "To manage policies, run 'larder key policy list' or 'larder key policy set "
                     "NAME FILE'"},
    {"info|health|ready|ping|stats|df|node", "To see the state of the store, run 'larder status'"},
    {"heal", "To check and repair every object, run 'larder scrub --wait'"},
    {"decommission|decom",
     "To empty a disk, use 'larder disk remove'; for a machine, 'larder retire'"},
    {"add|add-disk|add-drive|add-machine|add-node|disks|expand|grow",
     "To add a disk, run 'larder disk add DIR'; for a machine, use 'larder join'"},
    {"remove-disk|remove-drive|remove-machine|remove-node",
     "To remove a disk, run 'larder disk remove DIR'; for a machine, use 'larder retire'"},
    {"add-volume", "To add a separately started volume server, run 'larder add-volume HOST:PORT'"},
    {"remove-volume", "To remove a volume, run 'larder remove-volume HOST:PORT'"},
    {"remove-shard", "To remove a shard, use 'larder remove-shard'"},
    {"remove-key|remove-user|delete-user", "To remove an access key, run 'larder key remove NAME'"},
    {"replace|replace-disk",
     "To replace a disk, run 'larder disk replace DIR'; for a machine, use 'larder join'"},
    {"erasure", "To turn on erasure coding, give 'larder server' an option such as --erasure 4+2, "
                "as described in larder-erasure(7)"},
    {"layout", "larder places objects automatically. 'larder status' shows the disks, and 'larder "
               "disk' and 'larder join' add disks and machines"},
    {"alias|configure|config|login",
     "To choose a store, set LARDER_MASTER, LARDER_ACCESS_KEY and LARDER_SECRET_KEY. On the "
     "store's machine, --store DIR is enough"},
    {"serve|start|run", "To run a store, run 'larder server DIR'"},
    {"setup|install|bootstrap", "To set up a store as a service, run 'larder init DIR...'"},
    {"stop|restart|service",
     "Stop 'larder server' with Ctrl-C, or use systemctl if it runs as a service"},
    {"admin", "The commands for administration need no prefix, as in 'larder status'"},
    {"s3|s3api", "The commands for objects need no prefix, as in 'larder ls s3://BUCKET/'"},
};

static const char *advice_for(const char *word)
{
    for (size_t i = 0; i < countof(equivalents); i++)
        if (text_is_one_of(equivalents[i].words, word))
            return equivalents[i].advice;
    return NULL;
}

const char *suggestions_equivalent(char *const *words)
{
    char pair[32];
    const char *advice = NULL;

    if (text_is_one_of("admin|s3|s3api", words[0])) {
        /* In `mc admin info` and `aws s3 mb`, the first word only names a group of commands. */
        advice = advice_for(words[1]);
    } else if (words[1]) {
        /* In `add disk` and `remove bucket`, the noun decides. */
        (void)snprintf(pair, sizeof pair, "%s-%s", words[0], words[1]);
        advice = advice_for(pair);
    }
    return advice ? advice : advice_for(words[0]);
}

/* --- Typing errors --- */

enum { WORD_MAX = 24 };

static size_t smaller(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Returns how many letters must be inserted, deleted, replaced or swapped with their neighbour to
 * turn `word` into the lower-case `name`. Neither may be longer than WORD_MAX. */
static size_t count_edits(const char *word, const char *name)
{
    size_t rows = strlen(word), columns = strlen(name);
    size_t edits[WORD_MAX + 1][WORD_MAX + 1] = {}; /* For the first i and j letters. */
    for (size_t i = 0; i <= rows; i++)
        for (size_t j = 0; j <= columns; j++) {
            if (!i || !j) {
                edits[i][j] = i + j;
                continue;
            }

            int letter = tolower((unsigned char)word[i - 1]);
            edits[i][j] = smaller(smaller(edits[i - 1][j], edits[i][j - 1]) + 1,
                                  edits[i - 1][j - 1] + (letter != name[j - 1]));
            if (i > 1 && j > 1 && letter == name[j - 2] &&
                tolower((unsigned char)word[i - 2]) == name[j - 1])
                edits[i][j] = smaller(edits[i][j], edits[i - 2][j - 2] + 1);
        }
    return edits[rows][columns];
}

/* Returns the number of edits, or UINT_MAX if there are too many for a typing error. An
 * abbreviation of three or more letters counts as one edit. */
static size_t distance(const char *word, const char *name)
{
    size_t len = strlen(word);
    if (len > WORD_MAX || strlen(name) > WORD_MAX)
        return UINT_MAX;

    size_t edits = count_edits(word, name);
    if (len >= 3 && strncasecmp(word, name, len) == 0)
        return smaller(edits, 1);
    return edits <= (len > 4 ? 2 : 1) ? edits : UINT_MAX;
}

void suggestions_add_similar(struct buf *out, const char *word, const char *const *names,
                             size_t count)
{
    size_t least = UINT_MAX, added = 0;
    for (size_t i = 0; i < count; i++)
        least = smaller(least, distance(word, names[i]));

    for (size_t i = 0; i < count && least != UINT_MAX; i++)
        if (distance(word, names[i]) == least)
            buf_addf(out, "%s'larder %s'", added++ ? " or " : "", names[i]);
}
