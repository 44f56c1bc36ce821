/* Finds the access key that a request claims to have. The query and the headers are tried in the
 * same order as in signature.c. */
#include "common/access/claim.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/http/http_head.h"

enum { SHOWN_CHARACTERS = 4, DECODED_SIZE = 2048 };

static void copy_until(char claim[CLAIM_SIZE], const char *text, const char *ends)
{
    (void)snprintf(claim, CLAIM_SIZE, "%.*s", (int)strcspn(text, ends), text);
}

static void read_header(const char *header, char claim[CLAIM_SIZE])
{
    char pair[DECODED_SIZE] = "";
    const char *rest = header + strcspn(header, " "), *credential = strstr(rest, "Credential=");
    rest += strspn(rest, " ");

    if (!strncasecmp(header, "AWS4-", strlen("AWS4-")) && credential)
        copy_until(claim, credential + strlen("Credential="), "/,");
    else if (!strncasecmp(header, "AWS ", strlen("AWS ")))
        copy_until(claim, rest, ":");
    else if (!strncasecmp(header, "Basic ", strlen("Basic ")) &&
             base64_decode(pair, sizeof pair - 1, rest, strlen(rest)) > 0)
        copy_until(claim, pair, ":");
}

void claim_read(const struct http_head *head, char claim[CLAIM_SIZE])
{
    char value[DECODED_SIZE];
    const char *header = http_head_header(head, "Authorization");
    claim[0] = 0;

    if (key_query(head->query, head->query_len, "X-Amz-Credential", value, sizeof value) >= 0)
        copy_until(claim, value, "/");
    else if (key_query(head->query, head->query_len, "AWSAccessKeyId", value, sizeof value) >= 0)
        copy_until(claim, value, "");
    else if (header)
        read_header(header, claim);
}

void claim_conceal(char claim[CLAIM_SIZE])
{
    for (size_t i = 0; i < SHOWN_CHARACTERS && claim[i]; i++)
        if (claim[i] < ' ' || claim[i] > '~')
            claim[i] = '?';
    if (strlen(claim) > SHOWN_CHARACTERS)
        memcpy(claim + SHOWN_CHARACTERS, "...", sizeof "...");
}
