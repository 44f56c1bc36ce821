/*
 * Answers questions about this machine's addresses and ports. A `host` is a host name, or an IP
 * address without brackets. The functions may block while a name is resolved.
 */
#pragma once

struct buf;
struct option_list;

enum { NETWORK_HOST_SIZE = 200 }; /* A host and a port must fit into a volume's name. */

[[nodiscard]] bool network_is_numeric(const char *host);
/* Returns whether `host` has the syntax of a host name or an IP address. */
[[nodiscard]] bool network_is_valid_host(const char *host);
/* Trims the hosts of --name in place. Prints an error and returns false if one is invalid. */
[[nodiscard]] bool network_check_names(const struct option_list *names);
/* Returns whether all addresses of `host` are loopback addresses. */
[[nodiscard]] bool network_is_loopback(const char *host);
/* Works like that, but a name does not count, because a machine often resolves its own name to a
 * loopback address. */
[[nodiscard]] bool network_is_numeric_loopback(const char *host);

/* Copies as much of `host` as fits. Returns false if it is empty. */
bool network_copy_host(char to[NETWORK_HOST_SIZE], const char *host);
/* Copies the first IP address of `host`, or `host` itself if it does not resolve. */
void network_numeric(const char *host, char address[NETWORK_HOST_SIZE]);

/* Checks that a server could listen there. Returns 0 or an errno, which is EADDRNOTAVAIL if `host`
 * is not this machine. With port 0, it checks only the host. */
[[nodiscard]] int network_check_port(const char *host, unsigned port);
/* Returns whether a server accepts connections there, within a second. */
[[nodiscard]] bool network_accepts(const char *host, unsigned port);

/* Returns whether `host` is an address of this machine, or resolves to one. */
[[nodiscard]] bool network_has_address(const char *host);
/* Copies an address of this machine whose network contains the IP address `other`. Returns false if
 * there is none. */
[[nodiscard]] bool network_address_near(const char *other, char host[NETWORK_HOST_SIZE]);
/* Returns whether `host` is this machine's address on a bridge that only its own containers or
 * virtual machines use, such as docker0. network_own_address() chooses such an address last. */
[[nodiscard]] bool network_is_for_guests(const char *host);
/* Copies the address at which other machines most probably reach this one. That is the address of
 * the interface with the default route, or of any other interface, or else 127.0.0.1. If `ipv6` is
 * set and there is no IPv4 address, an IPv6 address is chosen. */
void network_own_address(bool ipv6, char host[NETWORK_HOST_SIZE]);
/* Copies the address from which this machine would contact `peer`. It sends nothing. Returns false
 * if there is no route. */
[[nodiscard]] bool network_address_towards(const char *peer, char host[NETWORK_HOST_SIZE]);
/* Copies the host name, or "localhost" if the machine has no valid one. */
void network_host_name(char host[NETWORK_HOST_SIZE]);
/* Appends the machine's names and addresses, each after a comma. */
void network_add_own_hosts(struct buf *out);
