/* Lists the abbreviations that keep their meaning although a newer option has made them
 * ambiguous. */
#include "common/base/options/abbreviations.h"

#include <stdio.h>
#include <string.h>

#include "common/base/text.h"

/*
 * In each option, a '/' follows the shortest abbreviation. test_abbreviations finds missing ones.
 *
 * A few are left ambiguous, because a user who means the newer option could lose data: those of
 * --version, which would make a command succeed without doing its job; --n for --no-raw, if -n is a
 * dry run; and --f for --forget.
 */
static const struct {
    const char *program, *options;
} reserved[] = {
    {"larder add-volume", "c/onfig|s/ecret"},
    {"larder backup", "c/onfig|s/ecret"},
    {"larder bench", "d/uration|n/o-json|pr/efix|se/ed"},
    {"larder bucket", "co/nfig|cr/edentials|n/o-json|p/roxy"},
    {"larder console", "n/o-open|p/ort|s/ecret|t/ls-ca"},
    {"larder cp", "s/ecret"},
    {"larder drain", "c/onfig|p/atience|s/top"},
    {"larder du", "s/ecret"},
    {"larder follow", "a/llow-empty|n/o-allow-empty"},
    {"larder get", "c/onfig|n/o-raw|r/aw|s/ecret"},
    {"larder import", "m/aster|t/ls-ca"},
    {"larder key", "m/aster|s/tore"},
    {"larder ls", "c/onfig|h/elp"},
    {"larder mv", "s/ecret"},
    {"larder offsite", "no-s/ettings-only"},
    {"larder put", "c/onfig|no-r/aw|r/aw|s/ecret|t/ype"},
    {"larder rebalance", "c/onfig|s/ecret"},
    {"larder rebuild", "c/onfig|d/b|s/ubvolumes|t/hreads"},
    {"larder recover", "n/o-dry-run"},
    {"larder remove-shard", "s/ecret"},
    {"larder remove-volume", "c/onfig|n/o-lost|s/ecret"},
    {"larder repair", "c/onfig|p/atience|s/ecret"},
    {"larder restore", "c/onfig|d/b|t/ls-ca"},
    {"larder rm", "c/onfig|no/-raw|r/aw|s/ecret"},
    {"larder scrub", "c/onfig|p/atience|s/ecret"},
    {"larder server",
     "a/dvertise|e/ncrypted-disks|m/aster-config|no-o/verwrite|no-s/etup-only|o/verwrite|"
     "oidc-i/ssuer|oidc-p/olicies|p/ort|sec/ret|w/ithout"},
    {"larder stat", "c/onfig|n/o-raw|s/ecret"},
    {"larder status", "c/onfig|n/o-json|s/ecret"},
    {"larder sync", "s/ecret"},
    {"larder undo", "no/-raw|r/aw"},
    {"larder unlink", "c/onfig|no/-raw|r/aw|s/ecret"},
    {"larder verify", "c/onfig|no-m/asters|se/ttle|t/hreads"},
    {"larder watch", "n/o-json|s/ince"},
    {"larder-master",
     "a/dvertise|cluster-/prefix|co/nfig|cr/edentials|do/wn-after|f/allback|li/sten|"
     "no-o/verwrite|no-s/tale-reads|o/verwrite|oidc-i/ssuer|oidc-p/olicies|pr/otect|rep/licas|"
     "s3-/domain|se/ssion-ttl|t/hreads|u/pload-pause|w/atch-log"},
    {"larder-volume", "d/ir|t/hreads|w/eight"},
};

static const char *options_of(const char *program)
{
    for (size_t i = 0; i < sizeof reserved / sizeof *reserved; i++)
        if (strcmp(reserved[i].program, program) == 0)
            return reserved[i].options;
    return "";
}

bool abbreviation_is_reserved(const char *program, const char *option, const char *abbreviation)
{
    size_t len = strlen(abbreviation);
    if (strncmp(option, abbreviation, len) != 0)
        return false;

    for (size_t shortest = 1; shortest <= len; shortest++) {
        char entry[80];
        (void)snprintf(entry, sizeof entry, "%.*s/%s", (int)shortest, option, option + shortest);
        if (text_choice(options_of(program), entry, strlen(entry)) >= 0)
            return true;
    }
    return false;
}
