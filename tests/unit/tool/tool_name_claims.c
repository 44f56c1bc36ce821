/* Which keys would get the same file, under the rules of several file systems. */
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/files/name_claims.h"

#define COMPOSED   "caf\u00e9"
#define DECOMPOSED "cafe\u0301"

static const struct name_rules ext4 = {};
static const struct name_rules exfat = {.ignores_case = true, .ignores_final_dots = true};
static const struct name_rules casefold = {.ignores_case = true, .ignores_composition = true};
static const struct name_rules zfs_form_d = {.ignores_composition = true};
static const struct name_rules zfs_form_kd = {.ignores_composition = true,
                                              .ignores_variants = true};

TEST(a_second_key_is_refused_only_if_it_would_share_a_file)
{
    static const struct row {
        const char *name;
        const struct name_rules *rules;
        const char *first, *second;
        bool shares;
    } rows[] = {
        {"ext4, case", &ext4, "a", "A", false},
        {"ext4, composition", &ext4, COMPOSED, DECOMPOSED, false},
        {"exFAT, the same key again", &exfat, "a", "a", false},
        {"exFAT, case", &exfat, "d/\u00e4", "D/\u00c4", true},
        {"exFAT, final dots", &exfat, "d../a.", "d/a", true},
        {"exFAT, inner dots", &exfat, "a.b", "ab", false},
        {"exFAT, composition", &exfat, COMPOSED, DECOMPOSED, false},
        {"exFAT, sharp s", &exfat, "stra\u00dfe", "strasse", false},
        {"exFAT, bytes that are not UTF-8", &exfat, "a\xff", "A\xff", true},
        {"casefold, case and composition", &casefold, "CAF\u00c9", DECOMPOSED, true},
        {"casefold, sharp s", &casefold, "stra\u00dfe", "strasse", true},
        {"form D, composition", &zfs_form_d, COMPOSED, DECOMPOSED, true},
        {"form D, case", &zfs_form_d, "a", "A", false},
        {"form D, variants", &zfs_form_d, "m\u00b2", "m2", false},
        {"form D, bytes that are not UTF-8", &zfs_form_d, "a\xfe", "a\xff", false},
        {"form KD, variants", &zfs_form_kd, "m\u00b2", "m2", true},
    };
    FOR_EACH (row, rows) {
        struct name_claims claims = {.rules = *row->rules};
        SCOPED_BUF why = {};
        ck_row(name_claims_add(&claims, row->first, &why));
        ck_row(name_claims_add(&claims, row->second, &why) == !row->shares);
        name_claims_clear(&claims);
    }
}

int main(void)
{
    return run_tests();
}
