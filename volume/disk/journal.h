/*
 * Finds out what the journal of a file system guarantees. The functions block, and return false if
 * they cannot tell.
 */
#pragma once

/* Returns true if the file system of `fd` is XFS, or ext4 with a journal. */
[[nodiscard]] bool journal_exists(int fd);

/*
 * Returns true if the journal of the file system of `fd` flushes the cache of the disk that holds
 * the files' data before every commit. Data that the disk has accepted is then durable no later
 * than any change that is made afterwards, such as a rename.
 *
 * That holds for XFS without an external log or a realtime device, and for ext4 with an internal
 * journal and suitable options.
 */
[[nodiscard]] bool journal_flushes_data(int fd);

/* The rule for ext4. The arguments are the contents of the files `options` and `fc_info` in
 * /proc/fs/ext4/DEVICE. */
[[nodiscard]] bool journal_ext4_options_suit(const char *options, const char *fast_commits);
