/* Chooses where the servers listen, and the address at which others reach them. */
#pragma once

#include "tools/larder/server/machine.h"

/* Sets `listen`, `own`, `master` and `is_exposed` in the machine, and `host` in its record. */
[[nodiscard]] bool addresses_choose(struct machine *machine);
/* Checks that the ports of all programs are free and differ from each other. For programs that the
 * machine does not need to run, it notes the reason in `no_master` or `no_etcd` instead. */
[[nodiscard]] bool addresses_check_ports(struct machine *machine);

unsigned addresses_port(const struct machine *machine, const struct disk *disk);
/* Writes the address of the disk's volume server, as HOST:PORT. */
void addresses_of_disk(const struct machine *machine, const struct disk *disk,
                       char address[VOLUME_NAME_MAX + 1]);
/* Copies the host of the address HOST:PORT, and returns its port. */
unsigned addresses_split(const char *address, char host[NETWORK_HOST_SIZE]);
/* Returns whether the volume is one of this machine's disks, judging by its name. */
bool addresses_is_local(const struct membership *members, const struct member_volume *volume);
/* Returns whether the store has a volume that is neither on this machine nor lost. */
bool addresses_has_other_volumes(const struct membership *members);
