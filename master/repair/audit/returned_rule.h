/* Decides what the index says about a file or a tombstone on a volume that has returned after a
 * takeover (returned.h). These functions do no I/O. */
#pragma once

struct record;
struct replica_file;

/* What a volume shows of a file. */
struct returned_file {
    const struct replica_file *file;
    const char *object_md5; /* The MD5 of the file's object, or "" if it is not known. */
    bool is_unlinked;
};

/* If a file can belong to two records, the later of their two verdicts in this list counts. */
enum returned_verdict {
    RETURNED_UNKNOWN,       /* The record has neither the file's version nor the file as garbage. */
    RETURNED_OTHER_CONTENT, /* The record's version has the same generation, but another MD5. */
    RETURNED_NOT_UNLINKED,  /* The file is marked as unlinked, but its object is live. */
    RETURNED_AGREES
};

[[nodiscard]] enum returned_verdict returned_judge_file(const struct record *rec,
                                                        const struct returned_file *found);

/* Returns true if the record knows of a tombstone at this location, which the janitor will then
 * remove. */
[[nodiscard]] bool returned_knows_tombstone(const struct record *rec, const char *location);
