/* Addresses in options: which spellings are accepted, and what the message says about the rest. */
#include "common/format/network/address.h"

#include <string.h>

#include "common/format/network/scheme.h"
#include "tests/unit/suite.h"

#define COUNT(rows) (sizeof(rows) / sizeof *(rows))

static struct address address;

static const char *parse(const char *text, unsigned flags)
{
    return address_parse(&address, text, strlen(text), flags);
}

static void assert_name(const char *text, const char *expected)
{
    char name[VOLUME_NAME_MAX + 1];
    const char *why = address_volume_name(text, strlen(text), name);
    ck_assert_msg(!why, "%s: %s", text, why);
    ck_assert_str_eq(name, expected);
}

static void assert_cause(const char *text, const char *why, const char *expected)
{
    ck_assert_msg(why && strstr(why, expected), "%s: %s", text, why ? why : "accepted");
}

/* Existing stores may have these names. libcurl would change or refuse most of them. */
START_TEST(volume_names_keep_their_spelling)
{
    static const char *const names[] = {
        "Store1.Example:3001",
        "store1.:3001",
        "my_store:3001",
        "xn--bcher-kva:3001",
        "a+b:1",
        "127.1:3001",
        "0x7f.0.0.1:3001",
        "0177.0.0.1:3001",
        "2130706433:3001",
        "1.2.3.999:1",
        "[0:0:0:0:0:0:0:1]:3001",
        "[FE80::00A]:1",
        "[::ffff:1.2.3.4]:1",
        "[127.0.0.1]:3001",
        "[localhost]:3001",
        "[fe80:1]:3001",
        "host:80",
        "host:443",
        "host:03001",
        "http:80",
        "host:1/A/.b/.../c:d",
        "host:1/{a}[b]|^`;=+",
    };

    for (size_t i = 0; i < COUNT(names); i++)
        assert_name(names[i], names[i]);
}
END_TEST

START_TEST(ordinary_variations_give_the_same_name)
{
    assert_name("HTTP://Host:1", "Host:1");
    assert_name(" \tHttp://Host:1/a// ", "Host:1/a");
    assert_name("http://[::1]:1/", "[::1]:1");
    assert_name("http://newvolume.server", "newvolume.server:80");
    assert_name("http://[::1]/a:1/", "[::1]:80/a:1");
}
END_TEST

START_TEST(the_cause_is_named)
{
    static const char *const rows[][2] = {
        {"", "host is missing"},
        {"http://", "host is missing"},
        {"http:/host:1", "followed by '://'"},
        {":1", "host is missing"},
        {"http:///h:1", "host is missing"},
        {"h", "port is missing"},
        {"[::1]", "port is missing"},
        {"h:", "port must be"},
        {"h:0", "port must be"},
        {"h:65536", "port must be"},
        {"h:x", "port must be"},
        {"::1:80", "brackets"},
        {"[::1:80", "brackets"},
        {"h :1", "space"},
        {"h:1\r", "control"},
        {"u:p@h:1", "user name"},
        {"h:1?", "query"},
        {"h:1#", "fragment"},
        {"ftp://h:1", "scheme"},
        {"https://h:1", "--tls-cert"},
        {"h:1/a/../b", "'..'"},
        {"h:1/a%20b", "'%'"},
        {"[fe80::1%25eth0]:1", "character"},
        {"h:000080", "five digits"},
        {"h:1/b\xc3\xbc", "non-ASCII"},
        {"a,b:1", "host name"},
    };

    char name[VOLUME_NAME_MAX + 1];
    for (size_t i = 0; i < COUNT(rows); i++)
        assert_cause(rows[i][0], address_volume_name(rows[i][0], strlen(rows[i][0]), name),
                     rows[i][1]);

    assert_cause("path", parse("h:1/a", 0), "path");
    assert_cause("IPv6", parse("[fe80:1]:1", 0), "IPv6");
}
END_TEST

START_TEST(the_scheme_must_match_tls)
{
    url_scheme_set(true);
    assert_name("https://h:1", "h:1");
    assert_name("http://h:1", "h:1");
    ck_assert_ptr_null(parse("HTTPS://h", 0));
    assert_cause("http", parse("http://h", 0), "TLS is on");
    ck_assert_ptr_null(parse("http://h", ADDRESS_ANY_SCHEME));
    url_scheme_set(false);
}
END_TEST

START_TEST(an_address_is_split_into_parts)
{
    const char *text = "SOCKS5H://u:p%40@[fe80::1%eth0]:1080/a/";
    ck_assert_ptr_null(parse(text, ADDRESS_PATH | ADDRESS_ANY_SCHEME | ADDRESS_EXTRAS));
    ck_assert_str_eq(address.scheme, "socks5h");
    ck_assert_str_eq(address.host, "fe80::1%eth0");
    ck_assert_uint_eq(address.port, 1080);
    ck_assert_ptr_eq(address.text, text + strlen("SOCKS5H://"));
    ck_assert_str_eq(address.text + address.authority_len, "/a/");
    ck_assert_str_eq(address.text + address.len, "/");

    /* The scheme and the port are optional. */
    ck_assert_ptr_null(parse("Host", 0));
    ck_assert_str_eq(address.scheme, "");
    ck_assert_str_eq(address.host, "Host");
    ck_assert_uint_eq(address.port, 0);
}
END_TEST

START_TEST(long_addresses_are_refused)
{
    static char text[ADDRESS_URL_SIZE];
    memset(text, 'a', ADDRESS_HOST_SIZE - 1);
    ck_assert_ptr_null(parse(text, 0));
    memset(text, 'a', ADDRESS_HOST_SIZE);
    assert_cause("host", parse(text, 0), "too long");
    memset(text, 'a', sizeof text - 1);
    text[1] = '/';
    assert_cause("path", parse(text, ADDRESS_PATH), "too long");
}
END_TEST

/* Each row has the text and the host that it names. */
START_TEST(a_listener_needs_a_port_but_no_host)
{
    static const char *const rows[][2] = {
        {"9000", ""},          {":9000", ""},     {"*:9000", "*"}, {" 0.0.0.0:9000 ", "0.0.0.0"},
        {"[::1]:9000", "::1"}, {":::9000", "::"},
    };
    static const char *const bad[] = {"", "host", "host:", "65536", "[::1]", "http://host:1"};

    for (size_t i = 0; i < COUNT(rows); i++) {
        ck_assert_ptr_null(address_parse_listener(&address, rows[i][0]));
        ck_assert_str_eq(address.host, rows[i][1]);
        ck_assert_uint_eq(address.port, 9000);
    }

    /* Port 0 is accepted. */
    ck_assert_ptr_null(address_parse_listener(&address, "0"));

    for (size_t i = 0; i < COUNT(bad); i++)
        ck_assert_msg(address_parse_listener(&address, bad[i]), "accepted '%s'", bad[i]);
}
END_TEST

START_TEST(only_exact_loopback_hosts_are_recognized)
{
    static const char *const yes[] = {"127.0.0.1", "127.255.0.9", "::1", "localhost", "LocalHost"};
    static const char *const no[] = {
        "",     "0.0.0.0", "::",          "126.0.0.1",         "128.0.0.1",
        "127.", "127.1",   "127.example", "127.0.0.1.example", "localhost.example",
        "::10", "[::1]",   "127.0.0.1:80"};
    for (size_t i = 0; i < COUNT(yes); i++)
        ck_assert_msg(address_is_loopback(yes[i]), "refused '%s'", yes[i]);
    for (size_t i = 0; i < COUNT(no); i++)
        ck_assert_msg(!address_is_loopback(no[i]), "accepted '%s'", no[i]);
}
END_TEST

START_TEST(only_the_unspecified_addresses_are_wildcards)
{
    static const char *const no[] = {"", "*", "::1", "127.0.0.1", "10.0.0.0", "0.0.0.0.example"};
    ck_assert(address_is_wildcard("0.0.0.0"));
    ck_assert(address_is_wildcard("::"));
    for (size_t i = 0; i < COUNT(no); i++)
        ck_assert_msg(!address_is_wildcard(no[i]), "accepted '%s'", no[i]);
}
END_TEST

START_TEST(hosts_match_in_any_letter_case)
{
    static const struct {
        const char *a, *b;
        bool same;
    } rows[] = {
        {"store1:3000", "Store1:3001/a:b", true},
        {"store1", "STORE1:1", true},
        {"[fe80::a]:1", "[FE80::A]:2", true},
        {"[::1]:1", "[::2]:1", false},
        {"store1:1", "store10:1", false},
        {"store1:1", "store1.example:1", false},
        {"", "store1:1", false},
        {"", "", false},
    };

    for (size_t i = 0; i < COUNT(rows); i++) {
        ck_assert_msg(address_same_host(rows[i].a, rows[i].b) == rows[i].same, "row %zu", i);
        ck_assert_msg(address_same_host(rows[i].b, rows[i].a) == rows[i].same, "row %zu", i);
    }

    ck_assert(address_hosts_equal("fe80::a", "FE80::A"));
    ck_assert(!address_hosts_equal("::1", "::2"));

    /* A host is found in an address, with or without brackets. */
    ck_assert(address_has_host("Store1:1/a", "store1"));
    ck_assert(address_has_host("[fe80::a]:1", "FE80::A"));
    ck_assert(address_has_host("[fe80::a]:1", "[FE80::A]"));
    ck_assert(!address_has_host("store10:1", "store1"));

    /* In complete addresses, the host's case and final dot do not count, but the path's case
     * does. */
    ck_assert(address_same("Store1.:1/a", "store1:1/a"));
    ck_assert(!address_same("store1:1/A", "store1:1/a"));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {volume_names_keep_their_spelling,
                                  ordinary_variations_give_the_same_name,
                                  the_cause_is_named,
                                  the_scheme_must_match_tls,
                                  an_address_is_split_into_parts,
                                  long_addresses_are_refused,
                                  a_listener_needs_a_port_but_no_host,
                                  only_exact_loopback_hosts_are_recognized,
                                  only_the_unspecified_addresses_are_wildcards,
                                  hosts_match_in_any_letter_case,
                                  NULL};
    Suite *suite = suite_create("common_address");
    (void)suite_case(suite, "address", tests);
    return suite_run(suite);
}
