/* Tests the rule by which a master forwards, redirects or refuses a request for another master. */
#include "master/api/pass_on.h"
#include "master/objects/shard_client.h"
#include "tests/unit/rows.h"

TEST(a_body_is_redirected_only_on_request)
{
    static const struct {
        const char *name;
        struct passing_facts facts;
        enum passing expected;
    } rows[] = {
        {"a read", {.can_speak_for_client = true}, PASS_BY_REDIRECT},
        {"an upload",
         {.changes_key = true, .has_body = true, .can_speak_for_client = true},
         PASS_BY_FORWARDING},
        {"a delete", {.changes_key = true, .can_speak_for_client = true}, PASS_BY_FORWARDING},
        {"an upload that asks for a redirect",
         {.changes_key = true,
          .has_body = true,
          .asks_for_redirect = true,
          .can_speak_for_client = true},
         PASS_BY_REDIRECT},
        {"an upload of an unknown client",
         {.changes_key = true, .has_body = true},
         PASS_NOT_ANONYMOUSLY},
        {"a delete of an unknown client", {.changes_key = true}, PASS_BY_REDIRECT},
        {"the last hop",
         {.changes_key = true, .can_speak_for_client = true, .hops = SHARD_RPC_HOPS - 1},
         PASS_BY_FORWARDING},
        {"one hop too many",
         {.changes_key = true, .can_speak_for_client = true, .hops = SHARD_RPC_HOPS},
         PASS_NOT_AGAIN},
    };

    FOR_EACH (row, rows)
        ck_row(pass_on_decide(&row->facts) == row->expected);
}

int main(void)
{
    return run_tests();
}
