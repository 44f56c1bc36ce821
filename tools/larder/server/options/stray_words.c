/* Examines the arguments that directly follow an option. See stray_words.h. */
#include "tools/larder/server/options/stray_words.h"

#include <errno.h>
#include <stdcountof.h>
#include <string.h>
#include <unistd.h>

#include "common/base/files/unexpanded.h"
#include "common/base/text.h"
#include "tools/larder/terminal/output.h"

static const struct list_option {
    const char *name;
    size_t abbreviation_min; /* The length of the option's shortest abbreviation. */
    size_t item_min;         /* The length of the shortest item, such as 3 for a bucket's name. */
} lists[] = {{"machines", 3, 1},
             {"buckets", 1, 3},
             {"name", 2, 1},
             {"trusted-proxy", 2, 3},
             {"forget", 2, 1},
             {"oidc-audience", 7, 1},
             {"oidc-policies", 6, 1},
             {"oidc-scopes", 7, 1},
             {"oidc-subject", 7, 3},
             {"oidc-party", 7, 1},
             {"oidc-role-policies", 7, 1},
             {"oidc-extra-issuer", 6, 3}};

/* Returns the list option that the argument names or abbreviates, or NULL. */
static const struct list_option *find_list(const char *argument)
{
    const char *name = argument + strspn(argument, "-");
    size_t len = strcspn(name, "=");
    for (size_t i = 0; i < countof(lists) && name > argument; i++)
        if (len >= lists[i].abbreviation_min && strncmp(name, lists[i].name, len) == 0)
            return &lists[i];
    return NULL;
}

/* Returns whether `word` is neither an option nor a path. A slash marks a path, except in a network
 * such as 10.0.0.0/8. */
static bool is_bare(const char *word)
{
    char host[NETWORK_HOST_SIZE];
    network_copy_host(host, word);
    host[strcspn(host, "/")] = 0;
    return *word != '-' && (!strchr(word, '/') || network_is_numeric(host));
}

/* Refuses arguments such as "--failover off". The option takes no value, so "off" would become a
 * new disk. */
static bool check_failover(int argc, char **argv)
{
    for (int i = 2; i < argc; i++)
        if (strcmp(argv[i - 1], "--failover") == 0 &&
            text_choice("on|off|yes|no|true|false", argv[i], strlen(argv[i])) >= 0) {
            output_error("--failover takes no value; use --failover or --no-failover. For a "
                         "directory of that name, write ./%s",
                         argv[i]);
            return false;
        }
    return true;
}

bool stray_words_find(int argc, char **argv, struct stray_word *stray)
{
    *stray = (struct stray_word){NULL, NULL};
    for (int i = 1; i < argc && !stray->word; i++) {
        const struct list_option *list = find_list(argv[i]);

        /* Examine the word after the option's value, which follows "=" or is the next argument. */
        int next = i + (strchr(argv[i], '=') ? 1 : 2);
        bool may_be_item =
            list && next < argc && strlen(argv[next]) >= list->item_min && is_bare(argv[next]);
        if (may_be_item && access(argv[next], F_OK) && errno == ENOENT)
            *stray = (struct stray_word){argv[next], list->name};
    }

    return check_failover(argc, argv);
}

static bool has_other(const struct option_list *dirs, const char *word)
{
    for (size_t i = 0; i < dirs->count; i++)
        if (strcmp(dirs->items[i], word) != 0)
            return true;
    return false;
}

bool stray_words_check(const struct stray_word *stray, const struct server_options *options)
{
    for (size_t i = 0; i < options->dirs.count; i++) {
        const char *problem = unexpanded_check(options->dirs.items[i]);
        if (problem) {
            output_error("'%s' %s", options->dirs.items[i], problem);
            return false;
        }
    }

    if (!stray->word ||
        !(has_other(&options->dirs, stray->word) || has_other(&options->replace, stray->word)))
        return true;

    const char *word = options_redact(stray->word);
    output_error("'%s' would become a new disk, because a space ends the list in --%s. Separate "
                 "the items with commas and no spaces. For a directory of that name, write ./%s",
                 word, stray->option, word);
    return false;
}
