/* Asks the kernel who owns a client's socket, and compares that with the server's own users. */
#include "common/http/server/own_users.h"

#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/text.h"

enum { LOOPBACK_INTERFACE = 1 }; /* The index is the same in every network namespace. */

union endpoint {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* All threads share one netlink socket, so that a check needs no free descriptor. It is -1 until
 * own_users_require(). The lock keeps each response with its request. */
static int kernel = -1;
static pthread_mutex_t kernel_lock = PTHREAD_MUTEX_INITIALIZER;

/* The user that SUDO_UID names, or root. */
static uint64_t sudo_user;

/* --- Asking the kernel --- */

/* Returns a netlink socket, or -1. It is connected, so that only the kernel can send to it. */
static int connect_to_kernel(void)
{
    const struct sockaddr_nl address = {.nl_family = AF_NETLINK};
    int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG);
    if (fd < 0 || !connect(fd, (const struct sockaddr *)&address, sizeof address))
        return fd;
    (void)close(fd);
    return -1;
}

static void copy_endpoint(const union endpoint *from, __be32 address[4], __be16 *port)
{
    *port = from->v4.sin_port; /* Both families have the port at the same offset. */
    if (from->any.sa_family == AF_INET6)
        memcpy(address, &from->v6.sin6_addr, sizeof from->v6.sin6_addr);
    else
        address[0] = from->v4.sin_addr.s_addr;
}

/* Describes the TCP socket that is bound to `local` and connected to `remote`. Returns false, and
 * sets errno, if there is none. The kernel responds during send(), so nothing waits. */
static bool find_socket(int netlink, const union endpoint *local, const union endpoint *remote,
                        struct inet_diag_msg *found)
{
    struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 body;
    } request = {
        {.nlmsg_len = sizeof request,
         .nlmsg_type = SOCK_DIAG_BY_FAMILY,
         .nlmsg_flags = NLM_F_REQUEST},
        {.sdiag_family = (__u8)local->any.sa_family,
         .sdiag_protocol = IPPROTO_TCP,
         .id = {.idiag_if = LOOPBACK_INTERFACE,
                .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}},
    };
    struct inet_diag_sockid *id = &request.body.id;
    copy_endpoint(local, id->idiag_src, &id->idiag_sport);
    copy_endpoint(remote, id->idiag_dst, &id->idiag_dport);

    struct {
        struct nlmsghdr head;
        struct inet_diag_msg body; /* recv() drops the attributes that follow. */
    } response = {};
    if (send(netlink, &request, sizeof request, 0) < 0)
        return false;
    /* NOLINTNEXTLINE(clang-analyzer-unix.BlockInCriticalSection) */
    if (recv(netlink, &response, sizeof response, 0) < 0)
        return false;

    /* If no such connection exists, the kernel describes any socket that listens on `local`. */
    *found = response.body;
    errno = ENOENT;
    return response.head.nlmsg_type == SOCK_DIAG_BY_FAMILY &&
           found->id.idiag_dport == id->idiag_dport;
}

/* A kernel that lacks tcp_diag reports every socket as missing, so this looks up one that exists.
 * A shortage says nothing about the kernel, and must not leave a store open. */
bool own_users_can_be_checked(void)
{
    union endpoint local = {.v4 = {AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}}};
    const union endpoint nobody = {.v4 = {AF_INET}};
    socklen_t len = sizeof local.v4;
    struct inet_diag_msg found;

    int netlink = connect_to_kernel();
    int listener = netlink < 0 ? -1 : socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool is_listening = listener >= 0 && !bind(listener, &local.any, len) && !listen(listener, 0) &&
                        !getsockname(listener, &local.any, &len);
    bool is_found = is_listening && find_socket(netlink, &local, &nobody, &found);
    bool is_shortage = errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS ||
                       errno == EADDRINUSE;

    if (listener >= 0)
        (void)close(listener);
    if (netlink >= 0)
        (void)close(netlink);
    return is_found || is_shortage;
}

/* --- Checking clients --- */

bool own_users_require(void)
{
    if (!own_users_can_be_checked())
        return false;
    if (!decimal_parse(getenv("SUDO_UID"), &sudo_user))
        sudo_user = 0;
    kernel = connect_to_kernel();
    return kernel >= 0;
}

/* A socket that its program has closed has no inode, and may appear to be root's. */
static bool belongs_to_own_user(const struct inet_diag_msg *client)
{
    uid_t user = client->idiag_uid;
    return client->idiag_inode && (user == 0 || user == geteuid() || user == sudo_user);
}

bool own_users_is_stranger(int socket)
{
    if (kernel < 0)
        return false;

    union endpoint server = {}, client = {};
    socklen_t len = sizeof server;
    if (getsockname(socket, &server.any, &len) || getpeername(socket, &client.any, &len))
        return true;

    struct inet_diag_msg found;
    (void)pthread_mutex_lock(&kernel_lock);
    bool is_found = find_socket(kernel, &client, &server, &found);
    (void)pthread_mutex_unlock(&kernel_lock);

    /* If the connection has been reset, the socket that was found may be a later one with the same
     * ports. getpeername() then fails. */
    return !is_found || !belongs_to_own_user(&found) || getpeername(socket, &client.any, &len);
}
