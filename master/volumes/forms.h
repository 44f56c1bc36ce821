/*
 * This module judges the forms of an object (common/format/erasure/form.h) by where their files
 * are.
 *
 * A form is *complete* if it has --replicas replicas, or all K+M fragments, on different volumes.
 * In addition, no zone may have more than M fragments, unless the store's volumes make that
 * unavoidable. Volumes that are down or draining count as available for that test. A form's
 * *margin* is the number of volumes, disks or zones that it can lose. An object has the margin of
 * its best form.
 *
 * The caller decides which files count: bit N of `usable` stands for file N. `replicas` is the
 * option of that name. The functions allocate nothing, and may be called from any thread.
 */
#pragma once

#include "common/format/erasure/fragment.h"
#include "master/volumes/placement/redundancy.h"

struct file_list {
    const char *const *locations;
    const struct label *labels;
    size_t count;
};
/* `rec` points to a struct record or a struct record_view. */
#define FILES_OF(rec)                                                                              \
    ((struct file_list){(const char *const *)(rec)->locations, (rec)->labels,                      \
                        (rec)->location_count})

struct form_state {
    struct code code; /* NO_CODE for the replicas. */
    uint64_t files;   /* The usable files of this form. */
    unsigned pieces;  /* The number of replicas, or of different fragments, among them. */
    bool readable, complete;
    /* The form has all fragments, but would not survive the loss of one zone, although a better
     * placement would. */
    bool crowded;
    struct redundancy redundancy; /* The margin plus one, or 0 if the form is not readable. */
};

/* Judges the form with this code, which need not have any files. */
struct form_state forms_assess(struct volumes *volumes, struct file_list files, uint64_t usable,
                               struct code code, unsigned replicas);

/* Returns the best of the forms that `files` lists. A complete form is better than any other, so
 * the result also says whether there is a complete form. Otherwise, the form with the wider margin
 * is better, and replicas win a tie. If no form is readable, the form with the most pieces is
 * returned. */
struct form_state forms_best(struct volumes *volumes, struct file_list files, uint64_t usable,
                             unsigned replicas);
