/*
 * Limits a server to its *own users*: the user that runs it, the user that SUDO_UID names, and
 * root. A store without access keys has no other protection from the rest of the machine.
 *
 * The kernel tells who owns the other end of a TCP connection within this network namespace
 * (sock_diag(7)). Any other client, including one on another machine, is a *stranger*.
 */
#pragma once

struct http_request;

/* The text of the response to a stranger. */
#define OWN_USERS_REFUSAL                                                                          \
    "this store has no access keys, so it accepts only root and the user who has started "         \
    "it. " OWN_USERS_ADVICE
#define OWN_USERS_ADVICE                                                                           \
    "To let other users in, create an access key with 'larder key add', or restart 'larder "       \
    "server' with --all-users. For the service, run 'larder config set all-users on'"

/* The error of a program that is given --no-all-users, if own_users_require() fails. */
#define OWN_USERS_UNSUPPORTED                                                                      \
    "--no-all-users cannot work, because the kernel does not tell which user has opened a "        \
    "connection. Load the module tcp_diag, or use access keys instead"

/* Returns false if this kernel does not tell who has opened a connection. */
[[nodiscard]] bool own_users_can_be_checked(void);

/* Makes own_users_is_stranger() check connections. Call it before any server starts. Returns false,
 * and changes nothing, if connections cannot be checked. */
[[nodiscard]] bool own_users_require(void);

/* Returns true if own_users_require() has succeeded, and the client of this accepted TCP socket is
 * not known to be an own user. It does not block, and any thread may call it. */
[[nodiscard]] bool own_users_is_stranger(int socket);

/* Returns what that function has said when the request's connection was accepted. */
[[nodiscard]] bool http_request_is_from_stranger(const struct http_request *req);
