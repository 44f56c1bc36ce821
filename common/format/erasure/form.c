/* Groups the files of an object by their form. See form.h. */
#include "common/format/erasure/form.h"

#include <assert.h>

uint64_t form_files(const struct label *labels, size_t count, struct code code)
{
    uint64_t files = 0;
    assert(count <= 64);
    for (size_t i = 0; i < count; i++)
        files |= (uint64_t)code_equal(labels[i].code, code) << i;
    return files;
}

uint64_t form_next(const struct label *labels, size_t count, uint64_t *files, struct code *code)
{
    size_t first = *files ? (size_t)__builtin_ctzll(*files) : count;
    if (first >= count)
        return 0;

    *code = labels[first].code;
    uint64_t form = *files & form_files(labels, count, *code);
    *files &= ~form;
    return form;
}

unsigned form_count(const struct label *labels, size_t count, uint64_t files, struct code code)
{
    uint64_t numbers = 0;
    files &= form_files(labels, count, code);
    for (size_t i = 0; i < count; i++)
        numbers |= (files >> i & 1) << labels[i].number;

    /* Every replica counts, but fragments with the same number count only once. */
    return (unsigned)__builtin_popcountll(code.data ? numbers : files);
}

unsigned form_strength(const struct label *labels, size_t count, uint64_t files)
{
    unsigned best = 0;
    struct code code;
    for (uint64_t form; (form = form_next(labels, count, &files, &code));) {
        unsigned have = form_count(labels, count, form, code);
        unsigned needed = code.data ? code.data : 1;

        /* The form's strength is have - needed + 1. This test avoids a negative number. */
        if (have >= needed + best)
            best = have - needed + 1;
    }
    return best;
}
