/* A server that requires its own users asks the real kernel who has opened each connection. */
#include "common/http/server/own_users.h"

#include <arpa/inet.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/unit/rows.h"

enum { ROOT = 0, SERVER_USER = 1001, SUDO_USER = 1002, OTHER_USER = 1003 };

struct connection {
    int listener, client, accepted;
};

/* Connects to a new listener on 127.0.0.1. An IPv6 client uses a mapped address, as Java does. */
static struct connection connect_as(uid_t user, int family)
{
    struct sockaddr_in v4 = {AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof v4;
    struct connection made = {.listener = socket(AF_INET, SOCK_STREAM, 0)};
    ck_assert_int_eq(bind(made.listener, (struct sockaddr *)&v4, len), 0);
    ck_assert_int_eq(listen(made.listener, 1), 0);
    ck_assert_int_eq(getsockname(made.listener, (struct sockaddr *)&v4, &len), 0);

    uid_t own = geteuid();
    ck_assert_int_eq(seteuid(user), 0);
    made.client = socket(family, SOCK_STREAM, 0);
    ck_assert_int_eq(seteuid(own), 0);
    if (made.client < 0) /* This kernel has no IPv6. */
        return connect_as(user, AF_INET);

    struct sockaddr_in6 v6 = {AF_INET6, .sin6_port = v4.sin_port};
    ck_assert_int_eq(inet_pton(AF_INET6, "::ffff:127.0.0.1", &v6.sin6_addr), 1);
    if (family == AF_INET6)
        ck_assert_int_eq(connect(made.client, (struct sockaddr *)&v6, sizeof v6), 0);
    else
        ck_assert_int_eq(connect(made.client, (struct sockaddr *)&v4, sizeof v4), 0);

    made.accepted = accept(made.listener, NULL, NULL);
    ck_assert_int_ge(made.accepted, 0);
    return made;
}

static void await_hangup(int socket)
{
    ck_assert_int_eq(poll(&(struct pollfd){socket, POLLRDHUP, 0}, 1, -1), 1);
}

TEST(only_the_servers_user_the_user_of_sudo_and_root_are_known)
{
    static const struct {
        const char *name;
        uid_t user;
        int family;
        bool is_stranger;
    } rows[] = {
        {"root", ROOT, AF_INET, .is_stranger = false},
        {"the server's user", SERVER_USER, AF_INET, .is_stranger = false},
        {"the server's user, with IPv6", SERVER_USER, AF_INET6, .is_stranger = false},
        {"the user of sudo", SUDO_USER, AF_INET, .is_stranger = false},
        {"another user", OTHER_USER, AF_INET, .is_stranger = true},
        {"another user, with IPv6", OTHER_USER, AF_INET6, .is_stranger = true},
    };
    if (geteuid() != ROOT) /* Only root can act as other users. */
        return;

    ck_assert_int_eq(setenv("SUDO_UID", "1002", 1), 0);
    ck_assert(own_users_require());

    FOR_EACH (row, rows) {
        struct connection connection = connect_as(row->user, row->family);

        ck_assert_int_eq(seteuid(SERVER_USER), 0);
        bool is_stranger = own_users_is_stranger(connection.accepted);
        ck_assert_int_eq(seteuid(ROOT), 0);
        ck_row(is_stranger == row->is_stranger);
    }
}

TEST(a_client_that_has_only_finished_sending_is_still_known)
{
    ck_assert(own_users_require());
    struct connection connection = connect_as(geteuid(), AF_INET);

    ck_assert_int_eq(shutdown(connection.client, SHUT_WR), 0);
    await_hangup(connection.accepted);
    ck_assert(!own_users_is_stranger(connection.accepted));
}

/* The kernel reports such a socket as root's. */
TEST(a_client_that_has_closed_its_socket_is_a_stranger)
{
    ck_assert(own_users_require());
    struct connection connection = connect_as(geteuid(), AF_INET);

    ck_assert_int_eq(close(connection.client), 0);
    await_hangup(connection.accepted);
    ck_assert(own_users_is_stranger(connection.accepted));
}

TEST(a_client_that_has_reset_its_connection_is_a_stranger)
{
    const struct linger reset = {.l_onoff = 1, .l_linger = 0};
    ck_assert(own_users_require());
    struct connection connection = connect_as(geteuid(), AF_INET);

    ck_assert_int_eq(setsockopt(connection.client, SOL_SOCKET, SO_LINGER, &reset, sizeof reset), 0);
    ck_assert_int_eq(close(connection.client), 0);
    await_hangup(connection.accepted);
    ck_assert(own_users_is_stranger(connection.accepted));
}

int main(void)
{
    return run_tests();
}
