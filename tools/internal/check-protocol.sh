#!/bin/sh
# Checks that only common/protocol spells the words that the programs say to each other.
bad=0

# refuse WHAT HOME PATTERN: fails for each line of the programs' code that matches the pattern,
# except in the files that HOME matches. Comments may mention any word.
refuse()
{
    grep -rnE --include='*.[ch]' "$3" common master volume tools/larder |
        grep -vE "^($2)|^[^:]*:[0-9]+: *(/?\\*|#include)" | sed "s|\$|  <- $1|" | grep . && bad=1
}

# The headers that are stored with an object are file formats.
refuse "use common/protocol/headers.h" 'common/protocol/|common/format/objects/' '"Larder-'
# Internal keys and the marks in a credentials file look like routes, but are file formats.
refuse "use common/protocol/routes.h" \
    'common/protocol/|common/format/(objects/key|index_keys)[.]h|common/access/accounts/(account_details|credentials|offsite_key)[.]h' \
    '"(%[.*]*s)*/admin/([^s]|s[^3])'
refuse "use common/protocol/volume_state.h" 'common/protocol/' \
    'cmp\(.*"(up|slow|draining|full|read-only|down|foreign|lost)"'
# Other messages and stored files have members such as "name" too, so only the unmistakable names count.
members=$(sed -nE 's/.*wire_[a-z_]+\([&a-z]+, "([a-z]+_[a-z_]+)".*/\1/p' \
    common/protocol/*.c common/protocol/*/*.c |
    grep -vxE 'age_seconds|given_up' | sort -u | tr '\n' '|')
refuse "use the message's struct in common/protocol" 'common/protocol/' \
    "(json|string)_[a-z_]+\\([^\"]*\"(${members}availability|census|cluster|room|subvolumes|survives)\""
exit $bad
