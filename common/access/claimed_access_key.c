/* Finds the access key that a request claims to have. The query and the headers are tried in the
 * same order as in signature.c. */
#include "common/access/claimed_access_key.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/http/http_head.h"

enum { SHOWN_CHARACTERS = 4, DECODED_SIZE = 2048 };

static void copy_until(char claimed[CLAIMED_ACCESS_KEY_SIZE], const char *text, const char *ends)
{
    (void)snprintf(claimed, CLAIMED_ACCESS_KEY_SIZE, "%.*s", (int)strcspn(text, ends), text);
}

static void read_header(const char *header, char claimed[CLAIMED_ACCESS_KEY_SIZE])
{
    char pair[DECODED_SIZE] = "";
    const char *rest = header + strcspn(header, " "), *credential = strstr(rest, "Credential=");
    rest += strspn(rest, " ");

    if (!strncasecmp(header, "AWS4-", strlen("AWS4-")) && credential)
        copy_until(claimed, credential + strlen("Credential="), "/,");
    else if (!strncasecmp(header, "AWS ", strlen("AWS ")))
        copy_until(claimed, rest, ":");
    else if (!strncasecmp(header, "Basic ", strlen("Basic ")) &&
             base64_decode(pair, sizeof pair - 1, rest, strlen(rest)) > 0)
        copy_until(claimed, pair, ":");
}

void claimed_access_key_read(const struct http_head *head, char claimed[CLAIMED_ACCESS_KEY_SIZE])
{
    char value[DECODED_SIZE];
    const char *header = http_head_header(head, "Authorization");
    claimed[0] = 0;

    if (key_query(head->query, head->query_len, "X-Amz-Credential", value, sizeof value) >= 0)
        copy_until(claimed, value, "/");
    else if (key_query(head->query, head->query_len, "AWSAccessKeyId", value, sizeof value) >= 0)
        copy_until(claimed, value, "");
    else if (header)
        read_header(header, claimed);
}

void claimed_access_key_conceal(char claimed[CLAIMED_ACCESS_KEY_SIZE])
{
    for (size_t i = 0; i < SHOWN_CHARACTERS && claimed[i]; i++)
        if (claimed[i] < ' ' || claimed[i] > '~')
            claimed[i] = '?';
    if (strlen(claimed) > SHOWN_CHARACTERS)
        memcpy(claimed + SHOWN_CHARACTERS, "...", sizeof "...");
}
