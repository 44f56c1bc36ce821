/* The requests with which a restore brings back a version, given the headers in its line. */
#include "common/base/hashes/md5.h"
#include "common/format/objects/key.h"
#include "tests/fuzz/version_request_checks.h"
#include "tests/unit/rows.h"

#define DIGEST "Content-MD5: " MD5_OF_EMPTY "\n"
#define CLAIM  "x-amz-larder-import: - "
#define USUAL  DIGEST CLAIM "2000\n"
#define ETAG   MD5_OF_EMPTY "-2"
#define JOINED "Larder-Joined: " ETAG " " MD5_OF_EMPTY
#define LOCK   "Larder-Retention: COMPLIANCE 86400000\nLarder-Legal-Hold: ON\n"
#define PUBLIC "Larder-Acl: a%26b READ:*all\n"

enum { STORED_MS = 2345, NOW_MS = 9000 };

static bool build(struct version_request *request, const char *lines, struct version_order order)
{
    SCOPED_BUF encoded = {};
    key_encode(&encoded, lines, strlen(lines));
    const struct version_entry version = {.key = "/docs/x",
                                          .time_ms = STORED_MS,
                                          .md5 = MD5_OF_EMPTY,
                                          .state = HEADERS_COMPLETE,
                                          .headers = buf_text(&encoded)};
    order.now_ms = NOW_MS;
    return version_request_build(request, &version, &order);
}

static struct version_order into(enum version_place place)
{
    return (struct version_order){.place = place, .claim = CLAIM_ALL};
}

TEST(saved_headers_become_those_of_an_upload)
{
    const struct version_order locked = into(PLACE_LOCKED);
    const struct {
        const char *name, *saved;
        struct version_order order;
        const char *sent;
    } rows[] = {
        {"none", "", locked, USUAL},
        {"a client's", "Content-Type: a/b\nExpires: 0\nx-amz-meta-a: \n", locked,
         USUAL "Content-Type: a/b\nExpires: 0\nx-amz-meta-a: \n"},
        {"a kept time", "Larder-Modified: 7\n", locked, DIGEST CLAIM "7\n"},
        {"a future time", "Larder-Modified: 9001\n", locked, DIGEST CLAIM "0\n"},
        {"parts", JOINED " 1x3 1x2\n", locked, DIGEST CLAIM "2000 " ETAG " 1x3 1x2\n"},
        {"unknown parts", JOINED "\n", locked, DIGEST CLAIM "2000 " ETAG " ?\n"},
        {"only the ETag", JOINED "\n", {.claim = CLAIM_ETAG}, DIGEST CLAIM "0 " ETAG " ?\n"},
        {"no claim", JOINED "\n", {.claim = CLAIM_NOTHING}, DIGEST},
        {"salvaged",
         JOINED "\nLarder-Checksum: CRC32 y/Q5Jg==\n",
         {PLACE_OPEN, CLAIM_ALL, .is_salvaged = true},
         CLAIM "2000\n"},

        {"a label", "Larder-Encrypted: 1 x\n", locked, USUAL "x-amz-meta-larder-encrypted: 1 x\n"},
        {"marks of loss", "Larder-Encrypted: lost\nLarder-Tags: &\n", locked, USUAL},
        {"a checksum", "Larder-Checksum: CRC32 y/Q5Jg==\n", locked,
         DIGEST "x-amz-checksum-crc32: y/Q5Jg==\n" CLAIM "2000\n"},
        {"a composite checksum", "Larder-Checksum: CRC32 Dd4Ywg==-2\n", locked, USUAL},
        {"tags", "Larder-Tags: a=1%2B1\n", into(PLACE_OPEN), USUAL "x-amz-tagging: a=1%2B1\n"},
        {"a lock", LOCK, locked,
         USUAL "x-amz-object-lock-mode: COMPLIANCE\n"
               "x-amz-object-lock-retain-until-date: 1970-01-02T00:00:00.000Z\n"
               "x-amz-object-lock-legal-hold: ON\n"},
        {"an expired retention", "Larder-Retention: COMPLIANCE 8000\n", locked, USUAL},

        {"headers that would do more",
         "x-amz-copy-source: /a/b\nx-amz-acl: public-read\nHost: a\nContent-Length: 1\n"
         "x-amz-larder-import: 1\nx-amz-object-lock-legal-hold: ON\nLarder-Import: 1\n"
         "x-amz-meta-a\tb: c\nno header\n",
         locked, USUAL},
    };

    FOR_EACH (row, rows) {
        struct version_request request = {};
        ck_row(build(&request, row->saved, row->order));
        ck_assert_msg(!strcmp(buf_text(&request.headers), row->sent), "row '%s' sends:\n%s",
                      row->name, buf_text(&request.headers));
        ck_row(version_request_only_uploads(&request));
        version_request_free(&request);
    }
}

TEST(a_place_drops_what_it_cannot_accept)
{
    static const struct {
        const char *name;
        enum version_place place;
        bool drops_tags, drops_acl, drops_lock;
    } rows[] = {
        {"native", PLACE_NATIVE, true, true, true},
        {"open", PLACE_OPEN, false, true, true},
        {"closed", PLACE_CLOSED, false, false, true},
        {"locked", PLACE_LOCKED, false, false, false},
    };

    FOR_EACH (row, rows) {
        struct version_request request = {};
        ck_row(build(&request, "Larder-Tags: a=1\n" PUBLIC LOCK, into(row->place)));

        const char *sent = buf_text(&request.headers);
        ck_row(request.drops_tags == row->drops_tags && !strstr(sent, "tag") == row->drops_tags);
        ck_row(request.drops_lock == row->drops_lock && !strstr(sent, "lock") == row->drops_lock);
        ck_row(request.drops_acl == row->drops_acl);
        ck_row(!strstr(buf_text(&request.acl), "<Owner><ID>a&amp;b</ID>") == row->drops_acl);
        version_request_free(&request);
    }
}

TEST(malformed_headers_are_refused)
{
    static const struct {
        const char *name, *saved;
    } rows[] = {
        {"a carriage return", "Expires: 0\rx-amz-acl: public-read\n"},
        {"an unfinished line", "Expires: 0"},
        {"an ACL", "Larder-Acl: ann EVERYTHING:bob\n"},
        {"a retention", "Larder-Retention: FOREVER\n"},
    };

    FOR_EACH (row, rows) {
        struct version_request request = {};
        ck_row(!build(&request, row->saved, into(PLACE_LOCKED)));
        version_request_free(&request);
    }
}

int main(void)
{
    return run_tests();
}
