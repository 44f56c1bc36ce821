/* Tests the option table, which serves the command line, the config file and the help. */
#include "common/base/options/options.h"

#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/unit/suite.h"

static char *dir;
static struct option_list volumes;
static unsigned port;
static unsigned timeout_ms;
static unsigned long long max_value;
static bool protect;
static bool md5sum;
static unsigned sync_mode;

static const struct option_spec specs[] = {
    {"dir", 'd', OPTION_TEXT, &dir, 0, 0, NULL, "DIR", "where values live"},
    {"volumes", 'v', OPTION_LIST, &volumes, 0, 0, NULL, "LIST", "volumes"},
    {"port", 'p', OPTION_UNSIGNED, &port, 0, 65535, NULL, "PORT", "where it listens"},
    {"voltimeout", 0, OPTION_DURATION, &timeout_ms, 0, 0, NULL, "TIME", "how long"},
    {"max-value", 0, OPTION_SIZE, &max_value, 0, 0, NULL, "SIZE", "largest value"},
    {"protect", 0, OPTION_FLAG, &protect, 0, 0, NULL, NULL, "unlink before delete"},
    {"md5sum", 0, OPTION_FLAG, &md5sum, 0, 0, NULL, NULL, "digests"},
    {"sync", 0, OPTION_CHOICE, &sync_mode, 0, 0, "full|none", "MODE", "fsync or not"},
};

static const struct option_program program = {
    .name = "larder-test",
    .synopsis = "--dir DIR [OPTION]...",
    .summary = "A program of this test.",
    .options = specs,
    .count = countof(specs),
};

static FILE *messages;
static int kept[2];

/* Resets the options to their defaults, and redirects all output to a file. */
static void start(void)
{
    dir = NULL;
    volumes = (struct option_list){NULL, 0};
    port = 3000;
    timeout_ms = 1000;
    max_value = 0;
    protect = false;
    md5sum = true;
    sync_mode = 0;
    messages = tmpfile();
    ck_assert_ptr_nonnull(messages);
    (void)fflush(stdout);
    for (int fd = 1; fd <= 2; fd++) {
        kept[fd - 1] = dup(fd);
        ck_assert_int_ge(dup2(fileno(messages), fd), 0);
    }
}

static void end(void)
{
    (void)fflush(stdout);
    for (int fd = 1; fd <= 2; fd++) {
        (void)dup2(kept[fd - 1], fd);
        close(kept[fd - 1]);
    }
    (void)fclose(messages);
    options_free(&program);
}

static const char *printed(void)
{
    static char text[20000];
    (void)fflush(stdout);
    ssize_t len = pread(fileno(messages), text, sizeof text - 1, 0);
    text[len > 0 ? len : 0] = 0;
    return text;
}

static void forget_printed(void)
{
    ck_assert_int_eq(ftruncate(fileno(messages), 0), 0);
    ck_assert_int_eq(lseek(fileno(messages), 0, SEEK_SET), 0);
}

static int rest;

/* Parses a command line, given as one text with single spaces. */
static enum options_result parse(const char *line)
{
    char copy[400];
    char *argv[32] = {"larder-test"};
    int argc = 1;
    char *save = NULL;
    (void)snprintf(copy, sizeof copy, "%s", line);
    for (char *word = strtok_r(copy, " ", &save); word; word = strtok_r(NULL, " ", &save))
        argv[argc++] = word;
    rest = -1;
    return options_parse(&program, argc, argv, &rest);
}

TEST(nothing_keeps_the_defaults)
{
    ck_assert_int_eq(parse(""), OPTIONS_OK);
    ck_assert_uint_eq(port, 3000);
    ck_assert_uint_eq(timeout_ms, 1000);
    ck_assert(md5sum);
    ck_assert(!protect);
    ck_assert_ptr_null(dir);
    ck_assert_int_eq(rest, 1);
}

TEST(one_dash_two_dashes_and_letters)
{
    static const char *const lines[] = {"--port 3001 --dir /x", "-port 3001 -dir /x",
                                        "-p 3001 -d /x", "--port=3001 --dir=/x",
                                        "-port=3001 -dir=/x"};
    for (size_t i = 0; i < countof(lines); i++) {
        port = 0;
        ck_assert_int_eq(parse(lines[i]), OPTIONS_OK);
        ck_assert_uint_eq(port, 3001);
        ck_assert_str_eq(dir, "/x");
    }
}

TEST(a_stray_v_is_no_success)
{
    struct option_program plain = {.name = "larder-test", .options = specs, .count = 1};
    char *argv[] = {"larder-test", "-v", "file", NULL};
    ck_assert_int_eq(options_parse(&plain, 2, argv, &rest), OPTIONS_EXIT);
    ck_assert_int_eq(options_parse(&plain, 3, argv, &rest), OPTIONS_BAD);
    ck_assert_ptr_nonnull(strstr(printed(), "nothing was done"));
    plain.name = "larder verify";
    ck_assert_int_eq(options_parse(&plain, 2, argv, &rest), OPTIONS_BAD);
}

TEST(lists_are_split_and_added)
{
    ck_assert_int_eq(parse("-v a:1,b:2 --volumes c:3 -volumes=d:4"), OPTIONS_OK);
    ck_assert_uint_eq(volumes.count, 4);
    ck_assert_str_eq(volumes.items[0], "a:1");
    ck_assert_str_eq(volumes.items[1], "b:2");
    ck_assert_str_eq(volumes.items[2], "c:3");
    ck_assert_str_eq(volumes.items[3], "d:4");
}

TEST(flags)
{
    ck_assert_int_eq(parse("--protect --no-md5sum"), OPTIONS_OK);
    ck_assert(protect);
    ck_assert(!md5sum);
    ck_assert_int_eq(parse("-protect=false -md5sum"), OPTIONS_OK);
    ck_assert(!protect);
    ck_assert(md5sum);
    ck_assert_int_eq(parse("-protect=perhaps"), OPTIONS_BAD);
}

static bool config(const char *text)
{
    return options_config(&program, text, strlen(text), "test.conf");
}

/* Sets one option through a config file, so that its value may contain spaces. */
static bool set(const char *name, const char *value)
{
    char text[200];
    (void)snprintf(text, sizeof text, "%s = %s", name, value);
    forget_printed();
    return config(text);
}

TEST(durations)
{
    static const struct {
        const char *text;
        unsigned ms;
    } rows[] = {{"500ms", 500},         {"1s", 1000},          {"10m", 600000},
                {"2h", 7200000},        {"30d", 2592000000},   {"3", 3000},
                {"1.5", 1500},          {"1m30s", 90000},      {"1h 30 min", 5400000},
                {"1.5h", 5400000},      {"1,5h", 5400000},     {"2 min", 120000},
                {"1 day", 86400000},    {"1 Week", 604800000}, {"0.125 s", 125},
                {"2\u00a0min", 120000}, {"0.4ms", 1}};

    for (size_t i = 0; i < countof(rows); i++) {
        ck_assert_msg(set("voltimeout", rows[i].text), "%s", printed());
        ck_assert_uint_eq(timeout_ms, rows[i].ms);
    }

    /* A refusal quotes the text, and names the cause. */
    static const struct {
        const char *text, *said;
    } bad[] = {{"x", "a duration such as"},
               {"1x", "a duration such as"},
               {"-1s", "a duration such as"},
               {"s", "a duration such as"},
               {"1h30", "a duration such as"},
               {"30s 1m", "a duration such as"},
               {"5M", "a duration such as"},
               {"1 000 s", "a duration such as"},
               {"1,500s", "thousands"},
               {"1.500.000", "thousands"},
               {"60d", "and 49d"},
               {"99999999999999999d", "too large"}};

    for (size_t i = 0; i < countof(bad); i++) {
        ck_assert_msg(!set("voltimeout", bad[i].text), "accepted '%s'", bad[i].text);
        ck_assert_msg(strstr(printed(), bad[i].said) && strstr(printed(), bad[i].text),
                      "'%s' said: %s", bad[i].text, printed());
    }
}

TEST(sizes)
{
    static const struct {
        const char *text;
        unsigned long long bytes;
    } rows[] = {{"4096", 4096},          {"4k", 4096},          {"64M", 64ULL << 20},
                {"1GiB", 1ULL << 30},    {"1T", 1ULL << 40},    {"2Ki", 2048},
                {"512mi", 512ULL << 20}, {"10Gi", 10ULL << 30}, {"1 Ti", 1ULL << 40},
                {"5MB", 5ULL << 20},     {"1 GiB", 1ULL << 30}, {"1,5G", 3ULL << 29},
                {"1.5 gb", 3ULL << 29},  {"100 bytes", 100},    {"7B", 7}};

    for (size_t i = 0; i < countof(rows); i++) {
        ck_assert_msg(set("max-value", rows[i].text), "%s", printed());
        ck_assert_uint_eq(max_value, rows[i].bytes);
    }

    static const char *const bad[] = {
        "x", "-1", "1X", "1Gx", "1,024k", "99999999999999999999", "18446744073709551615k"};
    for (size_t i = 0; i < countof(bad); i++)
        ck_assert_msg(!set("max-value", bad[i]), "accepted '%s'", bad[i]);
}

TEST(choices)
{
    ck_assert_int_eq(parse("--sync=none"), OPTIONS_OK);
    ck_assert_uint_eq(sync_mode, 1);
    ck_assert_int_eq(parse("--sync full"), OPTIONS_OK);
    ck_assert_uint_eq(sync_mode, 0);
    ck_assert_int_eq(parse("--sync some"), OPTIONS_BAD);
    ck_assert_int_eq(parse("--sync full|none"), OPTIONS_BAD);
}

TEST(wrong_ones_are_named)
{
    static const struct {
        const char *line;
        const char *said;
    } rows[] = {{"--port 65536", "port"},
                {"--port x", "port"},
                {"--port 30x", "port"},
                {"--port -1", "port"},
                {"--nonsense", "nonsense"},
                {"--dir", "dir"},
                {"-x", "x"},
                {"--config /no/such", "/no/such"}};

    for (size_t i = 0; i < countof(rows); i++) {
        forget_printed();
        ck_assert_msg(parse(rows[i].line) == OPTIONS_BAD, "accepted '%s'", rows[i].line);
        ck_assert_msg(strstr(printed(), rows[i].said) != NULL, "'%s' said: %s", rows[i].line,
                      printed());
        ck_assert_ptr_nonnull(strstr(printed(), "larder-test"));
    }
}

TEST(other_arguments_stay)
{
    char *argv[] = {"larder-test", "one", "--port", "5", "two", "--", "--three", NULL};
    ck_assert_int_eq(options_parse(&program, 7, argv, &rest), OPTIONS_OK);
    ck_assert_uint_eq(port, 5);
    ck_assert_int_eq(7 - rest, 3);
    ck_assert_str_eq(argv[rest], "one");
    ck_assert_str_eq(argv[rest + 1], "two");
    ck_assert_str_eq(argv[rest + 2], "--three");
}

TEST(help_and_version)
{
    ck_assert_int_eq(parse("--help"), OPTIONS_EXIT);
    const char *text = printed();
    ck_assert_ptr_nonnull(strstr(text, "Usage: larder-test --dir DIR"));
    for (size_t i = 0; i < program.count; i++) {
        ck_assert_ptr_nonnull(strstr(text, specs[i].name));
        ck_assert_ptr_nonnull(strstr(text, specs[i].help));
    }
    ck_assert_ptr_nonnull(strstr(text, "--config"));
    ck_assert_int_eq(parse("-version"), OPTIONS_EXIT);
    ck_assert_ptr_nonnull(strstr(printed(), "larder-test "));
}

TEST(config_file)
{
    ck_assert(config("# a comment\n\n  port = 3005  \nvolumes=a:1, b:2\r\nvolumes = c:3\n"
                     "dir = /with space/x\nprotect = true\nno-md5sum\nsync=none\nmax-value = 1k"));
    ck_assert_uint_eq(port, 3005);
    ck_assert_str_eq(dir, "/with space/x");
    ck_assert(protect);
    ck_assert(!md5sum);
    ck_assert_uint_eq(sync_mode, 1);
    ck_assert_uint_eq(max_value, 1024);
    ck_assert_uint_eq(volumes.count, 3);
    ck_assert_str_eq(volumes.items[2], "c:3");
}

/* "a:1, b:2": the space after a comma is not part of a volume's name. */
TEST(config_lists_may_have_spaces)
{
    ck_assert(config("volumes = a:1, b:2"));
    ck_assert_uint_eq(volumes.count, 2);
    ck_assert_str_eq(volumes.items[1], "b:2");
}

/* Config files are accepted in the forms that editors and people write. */
TEST(config_files_of_all_kinds)
{
    static const char *const lines[] = {
        "port = 3005\nsync = none\n",
        "\xef\xbb\xbfport = 3005\r\nsync = none",
        "# first\rport = 3005\rsync = none\r",
        "PORT = 3005\nSync = NONE\n",
        "port = \"3005\"\nsync = 'none'\n",
        "port = 3005  # why\nsync = \"none\" # why not\n",
        "port\u00a0=\u00a03005\u00a0\nsync = none\u3000\n",
    };

    for (size_t i = 0; i < countof(lines); i++) {
        port = sync_mode = 0;
        ck_assert_msg(config(lines[i]), "%zu: %s", i, printed());
        ck_assert_msg(port == 3005 && sync_mode == 1, "%zu", i);
    }

    /* UTF-16, with and without a BOM, in both byte orders. */
    for (int kind = 0; kind < 4; kind++) {
        char text[200];
        size_t len = 0;
        bool big = kind & 1;
        if (kind < 2) {
            memcpy(text, big ? "\xfe\xff" : "\xff\xfe", 2);
            len = 2;
        }
        for (const char *at = lines[0]; *at; at++, len += 2) {
            text[len + !big] = 0;
            text[len + big] = *at;
        }
        port = 0;
        ck_assert_msg(options_config(&program, text, len, "test.conf"), "%d: %s", kind, printed());
        ck_assert_uint_eq(port, 3005);
    }
}

/* The text has U+1F600, half of a surrogate pair, and an accented "e". A directory that exists may
 * have any bytes in its name. */
TEST(characters_beyond_ascii)
{
    static const char utf16[] = "\xff\xfe"
                                "d\0i\0r\0=\0/\0\x3d\xd8\0\xde\x3d\xd8\xe9\0";
    ck_assert_msg(options_config(&program, utf16, sizeof utf16 - 1, "test.conf"), "%s", printed());
    ck_assert_str_eq(dir, "/\U0001f600\ufffd\u00e9");

    /* A path that is not UTF-8 is refused, unless the directory exists. */
    char path[] = "/tmp/larder-B\xfc" /* in Latin-1 */
                  "cher-XXXXXX";
    ck_assert(!set("dir", path));
    ck_assert_ptr_nonnull(strstr(printed(), "save the file as UTF-8"));
    ck_assert_ptr_nonnull(mkdtemp(path));
    bool good = set("dir", path);
    ck_assert_int_eq(rmdir(path), 0);
    ck_assert(good);
}

TEST(a_number_sign_may_be_part_of_a_directory)
{
    char path[] = "/tmp/larder #1 XXXXXX";

    /* A "#" after a space is part of the path if that directory exists. */
    ck_assert_ptr_nonnull(mkdtemp(path));
    bool good = set("dir", path);
    ck_assert_int_eq(rmdir(path), 0);
    ck_assert(good);
    ck_assert_str_eq(dir, path);

    /* It is also part of the path within a word, or within quotes. */
    ck_assert(set("dir", "/srv/a#b c"));
    ck_assert_str_eq(dir, "/srv/a#b c");
    ck_assert(set("dir", "\"/no/such #1\"  # a comment"));
    ck_assert_str_eq(dir, "/no/such #1");

    /* Otherwise, it is ambiguous, and is refused. */
    ck_assert(!set("dir", "/no/such  # a comment"));
    ck_assert_msg(strstr(printed(), "test.conf:1: dir") && strstr(printed(), "line of its own"),
                  "%s", printed());

    /* A list may have a comment after it. */
    ck_assert(set("volumes", "\"a:1\", b:2  # two"));
    ck_assert_uint_eq(volumes.count, 2);
    ck_assert_str_eq(volumes.items[0], "a:1");
    ck_assert_str_eq(volumes.items[1], "b:2");
}

TEST(config_errors_name_the_line)
{
    static const char *const bad[] = {
        "port = x",  "port",          "port =",           "nonsense = 1",
        "= 1",       "protect=maybe", "no-port",          "sync = some",
        "port 3000", "por t = 1",     "no-protect = true"};

    for (size_t i = 0; i < countof(bad); i++) {
        char text[100];
        (void)snprintf(text, sizeof text, "# one\nport = 1\n%s\n", bad[i]);
        forget_printed();
        ck_assert_msg(!config(text), "accepted '%s'", bad[i]);
        ck_assert_msg(strstr(printed(), "test.conf:3") != NULL, "'%s' said: %s", bad[i], printed());
    }

    /* A NUL is refused. */
    ck_assert(!options_config(&program, "port\0 = 1", 9, "test.conf"));
}

TEST(a_line_without_its_equals_sign_is_not_quoted)
{
    static const char *const bad[] = {"proxy http://me:hunter2=@host", "password hunter2",
                                      "me:hunter2=x@host", "proxy\thttp://host/?hunter2=1"};
    for (size_t i = 0; i < countof(bad); i++) {
        forget_printed();
        ck_assert(!config(bad[i]));
        ck_assert_msg(!strstr(printed(), "hunter2"), "%s", printed());
    }
}

TEST(a_comment_may_follow_a_flag)
{
    ck_assert_msg(config("protect # on"), "%s", printed());
    ck_assert(protect);
    ck_assert_msg(config("no-protect\t# protect = true"), "%s", printed());
    ck_assert(!protect);
    ck_assert(!config("port # = 1"));
}

LOOP_TEST(command_line_wins, 2)
{
    char path[] = "/tmp/larder-options.XXXXXX";
    int fd = mkstemp(path);
    static const char text[] = "port = 3005\nvolumes = a:1,b:2\nprotect = true\n";
    ck_assert_int_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    close(fd);

    char line[100];
    /* "-voltimeout" begins with "-v", but is a different option. */
    (void)snprintf(line, sizeof line, "-voltimeout 1s --port 3006 %s --config %s",
                   _i == 0 ? "-v c:3" : "", path);
    enum options_result result = parse(line);
    unlink(path);

    ck_assert_int_eq(result, OPTIONS_OK);
    ck_assert_uint_eq(port, 3006);
    ck_assert(protect);
    ck_assert_uint_eq(volumes.count, _i == 0 ? 1 : 2);
    ck_assert_str_eq(volumes.items[0], _i == 0 ? "c:3" : "a:1");
}

TEST(only_a_percentage_may_have_its_sign)
{
    const struct option_spec share = {
        .name = "share", .kind = OPTION_UNSIGNED, .target = &port, .argument = "PERCENT"};
    const struct option_program sharing = {.name = "larder-test", .options = &share, .count = 1};
    char *good[] = {"larder-test", "--share", "20 %"}, *bad[] = {"larder-test", "--share", "20%%"};
    ck_assert_int_eq(options_parse(&sharing, 3, good, &rest), OPTIONS_OK);
    ck_assert_uint_eq(port, 20);
    ck_assert_int_ne(options_parse(&sharing, 3, bad, &rest), OPTIONS_OK);
    ck_assert_int_ne(parse("--port 20%"), OPTIONS_OK);
}

TEST(only_the_kind_decides_whether_a_value_is_split)
{
    struct option_list split = {}, verbatim = {};
    const struct option_spec lists[] = {
        {"split", 0, OPTION_LIST, &split, 0, 0, NULL, "KEY", ""},
        {"verbatim", 0, OPTION_REPEATED, &verbatim, 0, 0, NULL, "NAME", ""}};
    const struct option_program both = {"larder-test", "", "", lists, 2};
    static const char text[] = "split = a, b\nverbatim = a, b\nverbatim = c\n";

    ck_assert(options_config(&both, text, strlen(text), "test"));
    ck_assert(split.count == 2 && verbatim.count == 2);
    ck_assert_str_eq(verbatim.items[0], "a, b");
    options_free(&both);
}

int main(void)
{
    return run_tests_with_fixture(start, end);
}
