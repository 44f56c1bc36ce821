/* Tests the master's options: their defaults, the options that depend on each other, and
 * refusals. */
#include "master/config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/unit/suite.h"

enum { ARGS_MAX = 24 };

static struct config config;
static int rest;

/* Reads a command line; its words are separated by single spaces. */
static enum options_result read_line(const char *line)
{
    static char text[512];
    char *argv[ARGS_MAX + 1] = {"larder-master"};
    int argc = 1;
    (void)snprintf(text, sizeof text, "%s", line);
    char *save = NULL;
    for (char *word = strtok_r(text, " ", &save); word; word = strtok_r(NULL, " ", &save)) {
        ck_assert_int_lt(argc, ARGS_MAX);
        argv[argc++] = word;
    }
    argv[argc] = NULL;
    return config_read(&config, argc, argv, &rest);
}

static void teardown(void)
{
    config_free(&config);
}

START_TEST(defaults)
{
    ck_assert_int_eq(read_line("--db /x"), OPTIONS_OK);
    ck_assert_uint_eq(config.port, 3000);
    ck_assert_str_eq(config.listen, "127.0.0.1");
    ck_assert_str_eq(config.db, "/x");
    ck_assert_uint_eq(config.volumes.count, 0);

    /* Three replicas are written, and two are required. */
    ck_assert_uint_eq(config.replicas, 3);
    ck_assert_uint_eq(config.min_replicas, 2);
    ck_assert_uint_eq(config.subvolumes, 10);

    ck_assert_ptr_null(config.fallback);
    ck_assert(!config.protect && !config.overwrite && config.md5sum);
    ck_assert_uint_eq(config.voltimeout_ms, 1000);
    ck_assert_uint_eq(config.upload_pause_ms, 600000);
    ck_assert_uint_eq(config.download_pause_ms, 600000);

    ck_assert_uint_eq(config.sync, 0);
    ck_assert_uint_ge(config.threads, 1);
    ck_assert_uint_eq(config.grace_ms, 3000);
    ck_assert_uint_eq(config.repair_share, 20);
    ck_assert_uint_eq(config.max_value, 0);
    ck_assert_uint_eq(config.reserve_bytes, 16ULL << 20);
    ck_assert_uint_eq(config.log_level, 1);
}
END_TEST

START_TEST(minikeyvalues_options)
{
    ck_assert_int_eq(read_line("-port 4000 -volumes a:1,b:2/x -db /x -replicas 2 -subvolumes 3 "
                               "-fallback other -protect -voltimeout 2s server"),
                     OPTIONS_OK);

    ck_assert_uint_eq(config.port, 4000);
    ck_assert_uint_eq(config.volumes.count, 2);
    ck_assert_str_eq(config.volumes.items[1], "b:2/x");
    ck_assert_uint_eq(config.replicas, 2);
    ck_assert_uint_eq(config.subvolumes, 3);
    ck_assert_str_eq(config.fallback, "other");
    ck_assert(config.protect);
    ck_assert_uint_eq(config.voltimeout_ms, 2000);

    ck_assert_int_eq(rest, 16); /* This is the first word after the options. */
}
END_TEST

START_TEST(our_own_options)
{
    ck_assert_int_eq(read_line("-d /x -v a:1 -v b:1 --no-md5sum --overwrite --sync=none "
                               "--grace 500ms --max-value 5M --reserve 0 --log-level error"),
                     OPTIONS_OK);
    ck_assert_uint_eq(config.volumes.count, 2);
    ck_assert(!config.md5sum && config.overwrite);
    ck_assert_uint_eq(config.sync, 1);
    ck_assert_uint_eq(config.grace_ms, 500);
    ck_assert_uint_eq(config.max_value, 5ULL << 20);
    ck_assert_uint_eq(config.reserve_bytes, 0);
    ck_assert_uint_eq(config.log_level, 3);
}
END_TEST

START_TEST(erasure_is_unset_off_or_a_code)
{
    char settings[256];

    /* A master without the option adopts the store's code. */
    ck_assert_int_eq(read_line("--db /x"), OPTIONS_OK);
    ck_assert(!config.converts);
    ck_assert(config_adopt(&config, "--replicas=3 --erasure=4+2"));
    ck_assert(config.converts && code_equal(config.erasure, (struct code){4, 2}));
    config_free(&config);

    /* "off" is accepted in any letter case, and is part of the settings. */
    ck_assert_int_eq(read_line("--db /x --erasure Off"), OPTIONS_OK);
    ck_assert(config.converts && code_equal(config.erasure, NO_CODE));
    config_settings(&config, settings, sizeof settings);
    ck_assert_str_eq(settings, "--replicas=3 --subvolumes=10 --erasure=off");
    config_free(&config);

    /* A malformed code and an invalid threshold are refused. */
    ck_assert_int_eq(read_line("--db /x --erasure 4:2"), OPTIONS_BAD);
    config_free(&config);
    ck_assert_int_eq(read_line("--db /x --erasure 8+2 --erasure-above 10"), OPTIONS_BAD);
}
END_TEST

START_TEST(a_majority_must_be_durable)
{
    static const unsigned majority[] = {0, 1, 2, 2, 3, 3, 4};
    char line[64];
    (void)snprintf(line, sizeof line, "--db /x --replicas %d", _i);
    ck_assert_int_eq(read_line(line), OPTIONS_OK);
    ck_assert_uint_eq(config.min_replicas, majority[_i]);
}
END_TEST

START_TEST(as_many_subvolumes_as_have_names)
{
    ck_assert_int_eq(read_line("--db /x --subvolumes 4096"), OPTIONS_OK);
    ck_assert_uint_eq(config.subvolumes, 4096);
}
END_TEST

START_TEST(addresses_are_cleaned)
{
    ck_assert_int_eq(read_line("--db /x --advertise HTTP://Index1:3000/ --join HTTP://[::1]/x "
                               "--cluster HTTPS://E1:2379/,http://e2/etcd --s3 [::1]:9000"),
                     OPTIONS_OK);
    ck_assert_str_eq(config.advertise, "Index1:3000");
    ck_assert_str_eq(config.join_address, "[::1]:3000");
    ck_assert_str_eq(config.cluster.items[0], "https://E1:2379");
    ck_assert_str_eq(config.cluster.items[1], "http://e2/etcd");
    ck_assert_str_eq(config.s3_listen, "::1");
    ck_assert_uint_eq(config.s3_port, 9000);
}
END_TEST

/* Shards compare their settings as text, also with masters of an earlier release. */
START_TEST(the_fallback_stays_as_typed_in_the_settings)
{
    static const char *const rows[][2] = {
        {"old", "http://old"},
        {"HTTPS://Old:443/", "https://Old:443"},
        {"user:password@old/a/", "http://user:password@old/a"},
        {"http://old/get?key=/", "http://old/get?key=/"},
        {"", ""},
    };
    char line[128], settings[256];

    (void)snprintf(line, sizeof line, "--db /x --fallback=%s", rows[_i][0]);
    ck_assert_int_eq(read_line(line), OPTIONS_OK);
    ck_assert_str_eq(config.fallback_url, rows[_i][1]);
    config_settings(&config, settings, sizeof settings);
    ck_assert_str_eq(strstr(settings, "--fallback"), strstr(line, "--fallback"));
    config_free(&config);

    /* Another master that adopts these settings gets the same URL. */
    ck_assert_int_eq(read_line("--db /x"), OPTIONS_OK);
    ck_assert(config_adopt(&config, settings));
    ck_assert_str_eq(config.fallback_url, rows[_i][1]);
}
END_TEST

START_TEST(bad_command_lines)
{
    static const char *const lines[] = {
        "",
        "--port 3000",
        "--db /x --replicas 2 --min-replicas 3",
        "--db /x --replicas 0",
        "--db /x --replicas 17",
        "--db /x --subvolumes 0",
        "--db /x --subvolumes 4097", /* A volume has only sv00 to svFFF. */
        "--db /x --port 65536",
        "--db /x --port x",
        "--db /x --sync=some",
        "--db /x --grace 3days",
        "--db /x --repair-share 0", /* Repair must not stop altogether. */
        "--db /x --repair-share 101",
        "--db /x --no-such-option",
        "--db /x --cluster etcd:2379",
        "--db /x --advertise ::1:3000",
        "--db /x --join https://a:1",
        "--db /x --join user@a:1",
        "--db /x --fallback a:x",
        "--db /x --s3 a",
        /* Without --secret, the volume servers would be open to the network. */
        "--db /x --credentials /c --listen 0.0.0.0",
        "--db /x --credentials /c --s3 0.0.0.0:9000",
        "--db /x --credentials /c --volumes localhost:3001,store2:3001",
    };

    ck_assert_ptr_nonnull(freopen("/dev/null", "w", stderr)); /* This hides the error messages. */
    ck_assert_int_eq(read_line(lines[_i]), OPTIONS_BAD);
}
END_TEST

START_TEST(credentials_need_no_secret_on_loopback_or_with_protected_volumes)
{
    ck_assert_int_eq(read_line("--db /x --credentials /c --s3 9000 -v 127.0.0.2:1"), OPTIONS_OK);
    config_free(&config);

    ck_assert_int_eq(read_line("--db /x --credentials /c --listen 0.0.0.0 --protected-volumes"),
                     OPTIONS_OK);
}
END_TEST

START_TEST(the_command_line_wins_over_the_file)
{
    char path[] = "/tmp/larder-config.XXXXXX";
    static const char text[] = "# the store\ndb = /from-file\nreplicas = 5\nvolumes = a:1, b:1\n"
                               "overwrite = true\n";
    char line[128];

    int fd = mkstemp(path);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(write(fd, text, sizeof text - 1), sizeof text - 1);
    ck_assert_int_eq(close(fd), 0);

    (void)snprintf(line, sizeof line, "--replicas 2 --config %s", path);
    enum options_result result = read_line(line);
    ck_assert_int_eq(unlink(path), 0);

    /* Only the option on the command line overrides the file. */
    ck_assert_int_eq(result, OPTIONS_OK);
    ck_assert_str_eq(config.db, "/from-file");
    ck_assert_uint_eq(config.replicas, 2);
    ck_assert_uint_eq(config.min_replicas, 2);
    ck_assert_uint_eq(config.volumes.count, 2);
    ck_assert(config.overwrite);
}
END_TEST

START_TEST(the_listen_address_may_have_brackets)
{
    char *argv[] = {"larder-master", "--db", "index", "--listen", " [::1] ", NULL};
    ck_assert_int_eq(config_read(&config, 5, argv, &rest), OPTIONS_OK);
    ck_assert_str_eq(config.listen, "::1");
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_listen_address_may_have_brackets,
                                  defaults,
                                  credentials_need_no_secret_on_loopback_or_with_protected_volumes,
                                  minikeyvalues_options,
                                  our_own_options,
                                  erasure_is_unset_off_or_a_code,
                                  addresses_are_cleaned,
                                  as_many_subvolumes_as_have_names,
                                  the_command_line_wins_over_the_file,
                                  NULL};
    Suite *suite = suite_create("master_config");
    TCase *tcase = suite_case(suite, "config", tests);
    tcase_add_checked_fixture(tcase, NULL, teardown);
    tcase_add_loop_test(tcase, a_majority_must_be_durable, 1, 7);
    tcase_add_loop_test(tcase, bad_command_lines, 0, 23);
    tcase_add_loop_test(tcase, the_fallback_stays_as_typed_in_the_settings, 0, 5);
    return suite_run(suite);
}
