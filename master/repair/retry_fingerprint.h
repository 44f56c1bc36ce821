/* Summarizes what the result of a purge or a repair depends on, as a hash. See attempts.h. */
#pragma once

#include <stdint.h>

struct fanout_response;
struct locked_record;
struct record;

/* Returns the retry fingerprint of a purge, or 0 if the purge would send no request. */
[[nodiscard]] uint64_t retry_fingerprint_of_purge(const struct locked_record *entry);
/* Returns the retry fingerprint of a repair. Also renews volumes_await_space() for the disks that
 * are too small for the object, because a repair that waits does not do that. */
[[nodiscard]] uint64_t retry_fingerprint_of_repair(const struct locked_record *entry);

/* Returns a hash of the record's files, and of the responses to a HEAD for those in `asked`. It
 * changes if a repair has other material to work with, and is never 0. */
[[nodiscard]] uint32_t retry_fingerprint_of_files(const struct record *rec, uint64_t asked,
                                                  const struct fanout_response *response);
