/* Decides which value of --erasure this machine's master gets. See erasure_option.h. */
#include "tools/larder/server/options/erasure_option.h"

#include <string.h>

#include "common/format/erasure/code_option.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/output.h"

/* Writes the usual spelling of a value. Leaves `text` unchanged if `typed` is NULL or malformed. */
static void normalize(const char *typed, char text[CODE_TEXT])
{
    struct code code;
    if (typed && !code_option_parse(typed, &code))
        (void)code_text(code, text);
}

bool erasure_option_check(const struct machine *machine)
{
    struct code code;
    const char *typed = setting_choice(machine, "erasure");
    const char *why = typed ? code_option_parse(typed, &code) : NULL;
    if (why)
        output_error("--erasure: '%s' is not a valid code: %s. " CODE_OPTION_ADVICE,
                     options_redact(typed), why);
    return !why;
}

void erasure_option_choose(struct machine *machine)
{
    struct membership *members = machine->members;
    char given[CODE_TEXT] = "";
    normalize(setting_choice(machine, "erasure"), given);

    /* A new machine that already has the store's value from the roster must not change it. */
    bool is_newcomer = machine->is_new && members->erasure[0];
    if (*given && !is_newcomer && strcmp(given, members->given_erasure) != 0) {
        memcpy(members->erasure, given, sizeof given);
        members->has_new_erasure = true;
    }

    memcpy(members->given_erasure, given, sizeof given);
}

void erasure_option_follow(struct membership *members)
{
    if (members->roster && !members->has_new_erasure)
        normalize(members->roster->options[SHARED_ERASURE], members->erasure);
}

void erasure_option_advise(const struct machine *machine)
{
    const struct membership *members = machine->members;
    if (members->given_erasure[0] && strcmp(members->given_erasure, members->erasure) != 0)
        say("WARNING: --erasure %s is ignored, because another machine has chosen %s. Remove "
            "the option here. To change back, start once without it, and then give it again.\n",
            members->given_erasure, members->erasure);
}
