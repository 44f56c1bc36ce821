/*
 * The table of the options of `larder server`. The parser, --help, the servers' arguments,
 * `larder config` and `larder config unset` all follow it. value.h works out the values.
 *
 * A new setting needs one row. If the disks remember it, add it to `enum setting` and its names
 * too (membership.h), or if the store does, to `enum roster_option` and its names (roster.h).
 */
#pragma once

#include "common/base/buf.h"
#include "common/base/options/options.h"

struct server_options;

enum { SETTING_SPECS_MAX = 128 };

/* The report has this instead of a secret. */
#define SETTING_HIDDEN "(hidden)"

/* The servers that get a setting as an argument. Each also reads a file, which is called its *own
 * file*: that of --master-config or --volume-config. An argument overrides a line in that file. */
enum recipient { TO_NONE, TO_MASTER, TO_VOLUMES, TO_BOTH = TO_MASTER | TO_VOLUMES };

/* What remembers a setting, so that a later start need not repeat it. */
enum setting_memory {
    BY_NOTHING,
    BY_DISKS, /* This machine's membership record does. */
    /* These two belong to the store, and follow their latest edit (edit_rule.h). */
    BY_STORE,  /* Deleting the line keeps the value. */
    BY_CLUSTER /* Deleting the last line restores the default. */
};

enum setting_scope {
    SCOPE_ANYWHERE,
    SCOPE_ACTION,  /* The option is meant for one start, and is reported only if it is given. */
    SCOPE_FILES,   /* The command line does not accept it, and --help omits it. */
    SCOPE_OWN_FILE /* Only the recipient's own file accepts it, and it is reported only then. */
};

/* A rule in value.c that completes the value, for example with a default that depends on the
 * machine. */
enum setting_rule {
    RULE_NONE,
    RULE_ACCESS_LOG_DIR,
    RULE_ALL_USERS,
    RULE_CLIENT_KEYS,
    RULE_DIRS,
    RULE_MINIO_OPENID,
    RULE_REPLICAS,
    RULE_ROOT_NAME,
    RULE_ROOT_SECRET,
    RULE_S3_PORT,
    RULE_SSO,
    RULE_TLS,
    RULE_VOLUME_PORT,
    RULE_WEBHOOKS
};

/* One row. Members that stay zero do not apply. */
struct setting_spec {
    /* These are as in struct option_spec, so `help` ends with the default. */
    const char *name;
    enum option_kind kind;
    const char *argument, *help, *choices;
    unsigned long long min, max;

    const char *standard; /* The default, as people read it. */
    const char *variable; /* The environment variable that applies if no option or line does. */
    const char *preset;   /* The value if no source has one. It overrides the own file. */
    const char *omitted;  /* A value that is not passed on, so that the own file applies. */

    const char *reset; /* `larder config unset` acts like this value, or otherwise like none. */
    /* The argument that means the default, if that is neither `standard` nor an empty text. */
    const char *neutral;
    const char *effect; /* What that command says about the consequences. */

    unsigned member; /* The offset of the parser's target in struct server_options. */
    enum recipient to;
    enum setting_memory memory;
    enum setting_scope scope;
    enum setting_rule rule;
    char letter;
    bool is_path : 1;        /* The disks remember the value as an absolute path. */
    bool is_secret : 1;      /* The value is stored encrypted (encrypted.h), and is never shown. */
    bool is_harmless : 1;    /* Unsetting it needs no confirmation. */
    bool links_machines : 1; /* It cannot be unset in a store of several machines. */
};

/* Returns the first row. The table ends with a row whose name is NULL. */
const struct setting_spec *settings_table(void);
/* Returns NULL if there is no such setting. */
const struct setting_spec *settings_find(const char *name);

/* Returns the name that the setting has in its recipient, such as "reserve" for master-reserve. */
const char *setting_own_name(const struct setting_spec *setting);
[[nodiscard]] bool setting_is_flag(const struct setting_spec *setting);
/* Returns whether this is one of the options for single sign-on (sso_options.h). */
[[nodiscard]] bool setting_is_sso(const struct setting_spec *setting);
/* Returns whether the value is equal on all machines. */
[[nodiscard]] bool setting_belongs_to_store(const struct setting_spec *setting);
/* Describes the default for people. */
const char *setting_default(const struct setting_spec *setting);
/* Returns "on" or "off" for the value of a flag, and any other value unchanged. */
const char *setting_in_words(const struct setting_spec *setting, const char *value);

/* Returns the row as an option that the parser stores in `target`. */
struct option_spec setting_as_option(const struct setting_spec *row, void *target);

/* The table in the form that the parser needs. Set the name, the synopsis and the summary of
 * `program`, and zero the rest. */
struct settings_parser {
    struct option_program program;
    struct option_spec specs[SETTING_SPECS_MAX];
    union {
        struct option_list list;
        char *text;
        unsigned long long size;
        unsigned number;
        bool flag;
    } targets[SETTING_SPECS_MAX]; /* For the rows without a member. Nothing reads these. */
};

/* Works like options_parse(), and fills `options->given` too. Call options_free() for
 * `parser->program` even after a failure. */
[[nodiscard]] enum options_result settings_parse(struct settings_parser *parser,
                                                 struct server_options *options, int argc,
                                                 char **argv, int *rest);
