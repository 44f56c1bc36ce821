/*
 * A background job that checks the health of every volume periodically, and records the results in
 * the volume table. It also claims the volumes' disks, and sends each larder volume its name if the
 * volume does not have it.
 */
#pragma once

struct health_check;
struct worker;

[[nodiscard]] struct health_check *health_check_new(struct worker *worker);
void health_check_free(void *job);

/*
 * Stops the checks and releases all disks. The next master can then claim the disks without
 * waiting. Clients that send no epoch, such as minikeyvalue or curl, may then replace and remove
 * this master's files too.
 *
 * Call this function on the job's event loop when the master stops, after requests have ended.
 * health_check_idle() returns true once every release has completed or failed.
 */
void health_check_release_disks(struct health_check *health);
[[nodiscard]] bool health_check_idle(const void *job);
