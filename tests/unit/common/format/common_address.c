/* Addresses in options: which spellings are accepted, and what the message says about the rest. */
#include "common/format/network/address.h"

#include <string.h>

#include "common/format/network/scheme.h"
#include "tests/unit/rows.h"

enum { NO_FLAGS = 0 };

static struct address address; /* The result of the last parse(). */

static const char *parse(const char *text, unsigned flags)
{
    return address_parse(&address, text, strlen(text), flags);
}

static void assert_volume_name(const char *text, const char *expected)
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
TEST(volume_names_keep_their_spelling)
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

    FOR_EACH (name, names)
        assert_volume_name(*name, *name);
}

TEST(ordinary_variations_give_the_same_name)
{
    assert_volume_name("HTTP://Host:1", "Host:1");
    assert_volume_name(" \tHttp://Host:1/a// ", "Host:1/a");
    assert_volume_name("http://[::1]:1/", "[::1]:1");
    assert_volume_name("http://newvolume.server", "newvolume.server:80");
    assert_volume_name("http://[::1]/a:1/", "[::1]:80/a:1");
}

TEST(a_refused_volume_name_has_a_message_that_names_the_cause)
{
    static const struct {
        const char *text, *cause;
    } rows[] = {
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
    FOR_EACH (row, rows) {
        const char *why = address_volume_name(row->text, strlen(row->text), name);
        assert_cause(row->text, why, row->cause);
    }
}

TEST(a_plain_address_needs_valid_ipv6_in_brackets_and_has_no_path)
{
    assert_cause("path", parse("h:1/a", NO_FLAGS), "path");
    assert_cause("IPv6", parse("[fe80:1]:1", NO_FLAGS), "IPv6");
}

TEST(the_scheme_must_match_tls)
{
    url_scheme_set(true); /* This turns TLS on. */

    /* A volume's name may have either scheme. */
    assert_volume_name("https://h:1", "h:1");
    assert_volume_name("http://h:1", "h:1");

    /* Any other address needs https, unless the caller accepts any scheme. */
    ck_assert_ptr_null(parse("HTTPS://h", NO_FLAGS));
    assert_cause("http", parse("http://h", NO_FLAGS), "TLS is on");
    ck_assert_ptr_null(parse("http://h", ADDRESS_ANY_SCHEME));
    url_scheme_set(false);
}

TEST(an_address_is_split_into_parts)
{
    const char *text = "SOCKS5H://u:p%40@[fe80::1%eth0]:1080/a/";
    ck_assert_ptr_null(parse(text, ADDRESS_PATH | ADDRESS_ANY_SCHEME | ADDRESS_EXTRAS));
    ck_assert_str_eq(address.scheme, "socks5h");
    ck_assert_str_eq(address.host, "fe80::1%eth0");
    ck_assert_uint_eq(address.port, 1080);
    ck_assert_ptr_eq(address.text, text + strlen("SOCKS5H://"));
    ck_assert_str_eq(address.text + address.authority_len, "/a/");
    ck_assert_str_eq(address.text + address.len, "/");
}

TEST(the_scheme_and_the_port_are_optional)
{
    ck_assert_ptr_null(parse("Host", NO_FLAGS));
    ck_assert_str_eq(address.scheme, "");
    ck_assert_str_eq(address.host, "Host");
    ck_assert_uint_eq(address.port, 0);
}

TEST(a_host_must_fit_its_buffer)
{
    static char text[ADDRESS_URL_SIZE];

    memset(text, 'a', ADDRESS_HOST_SIZE - 1);
    ck_assert_ptr_null(parse(text, NO_FLAGS));

    memset(text, 'a', ADDRESS_HOST_SIZE);
    assert_cause("host", parse(text, NO_FLAGS), "too long");
}

TEST(an_overlong_path_is_refused)
{
    static char text[ADDRESS_URL_SIZE]; /* This becomes "a/aaa...". */
    memset(text, 'a', sizeof text - 1);
    text[1] = '/';

    assert_cause("path", parse(text, ADDRESS_PATH), "too long");
}

TEST(a_listener_needs_no_host)
{
    static const struct {
        const char *text, *host;
    } rows[] = {
        {"9000", ""},          {":9000", ""},     {"*:9000", "*"}, {" 0.0.0.0:9000 ", "0.0.0.0"},
        {"[::1]:9000", "::1"}, {":::9000", "::"},
    };

    FOR_EACH (row, rows) {
        ck_assert_ptr_null(address_parse_listener(&address, row->text));
        ck_assert_str_eq(address.host, row->host);
        ck_assert_uint_eq(address.port, 9000);
    }
}

TEST(a_listener_may_have_port_0)
{
    ck_assert_ptr_null(address_parse_listener(&address, "0"));
}

TEST(a_listener_without_a_valid_port_or_with_a_scheme_is_refused)
{
    static const char *const texts[] = {"", "host", "host:", "65536", "[::1]", "http://host:1"};

    FOR_EACH (text, texts) {
        const char *why = address_parse_listener(&address, *text);
        ck_assert_msg(why != NULL, "accepted '%s'", *text);
    }
}

TEST(only_exact_loopback_hosts_are_recognized)
{
    static const char *const loopbacks[] = {"127.0.0.1", "127.255.0.9", "::1", "localhost",
                                            "LocalHost"};
    FOR_EACH (host, loopbacks)
        ck_assert_msg(address_is_loopback(*host), "refused '%s'", *host);

    static const char *const others[] = {
        "",     "0.0.0.0", "::",          "126.0.0.1",         "128.0.0.1",
        "127.", "127.1",   "127.example", "127.0.0.1.example", "localhost.example",
        "::10", "[::1]",   "127.0.0.1:80"};
    FOR_EACH (host, others)
        ck_assert_msg(!address_is_loopback(*host), "accepted '%s'", *host);
}

TEST(only_the_unspecified_addresses_are_wildcards)
{
    ck_assert(address_is_wildcard("0.0.0.0"));
    ck_assert(address_is_wildcard("::"));

    static const char *const others[] = {"",          "*",        "::1",
                                         "127.0.0.1", "10.0.0.0", "0.0.0.0.example"};
    FOR_EACH (host, others)
        ck_assert_msg(!address_is_wildcard(*host), "accepted '%s'", *host);
}

TEST(hosts_match_in_any_letter_case)
{
    static const struct {
        const char *name, *one, *other;
        bool is_same;
    } rows[] = {
        {"another port and a path", "store1:3000", "Store1:3001/a:b", .is_same = true},
        {"no port", "store1", "STORE1:1", .is_same = true},
        {"IPv6", "[fe80::a]:1", "[FE80::A]:2", .is_same = true},
        {"another IPv6 address", "[::1]:1", "[::2]:1", .is_same = false},
        {"a longer name", "store1:1", "store10:1", .is_same = false},
        {"a domain", "store1:1", "store1.example:1", .is_same = false},
        {"one empty address", "", "store1:1", .is_same = false},
        {"two empty addresses", "", "", .is_same = false},
    };

    FOR_EACH (row, rows) {
        ck_row(address_same_host(row->one, row->other) == row->is_same);
        ck_row(address_same_host(row->other, row->one) == row->is_same);
    }
}

TEST(bare_ipv6_hosts_are_equal_in_any_letter_case)
{
    ck_assert(address_hosts_equal("fe80::a", "FE80::A"));
    ck_assert(!address_hosts_equal("::1", "::2"));
}

TEST(a_host_is_found_in_an_address_with_or_without_brackets)
{
    ck_assert(address_has_host("Store1:1/a", "store1"));
    ck_assert(address_has_host("[fe80::a]:1", "FE80::A"));
    ck_assert(address_has_host("[fe80::a]:1", "[FE80::A]"));
    ck_assert(!address_has_host("store10:1", "store1"));
}

TEST(the_case_and_final_dot_of_a_host_do_not_count_but_the_case_of_a_path_does)
{
    ck_assert(address_same("Store1.:1/a", "store1:1/a"));
    ck_assert(!address_same("store1:1/A", "store1:1/a"));
}

int main(void)
{
    return run_tests();
}
