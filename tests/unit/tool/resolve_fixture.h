/* Sets up a key and the files that a scan has found of it, and resolves them to a record. */
#pragma once

#include <stdio.h>
#include <string.h>

#include "common/base/options/options.h"
#include "tests/unit/suite.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/resolve.h"
#include "tools/larder/recovery/scan.h"

#define MD5_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define MD5_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

enum { VOLUMES = 4 };
static const char *const volumes[VOLUMES] = {"a:1", "b:1", "c:1", "d:1"};

static struct scan_group group;
static struct resolution got;
static const char *unseen; /* The volume that was left out, or NULL. */

static inline void begin_key(const char *text)
{
    memset(&group, 0, sizeof group);
    memset(&got, 0, sizeof got);
    unseen = NULL;
    ck_assert_int_eq(key_from_bytes(&group.key, text, strlen(text)), ST_OK);
}

static inline void end_key(void)
{
    record_free(&got.record);
    scan_group_free(&group);
}

/* Adds an intact replica of 10 bytes. */
static inline struct scan_file *add_copy(size_t volume, uint64_t generation, const char *md5)
{
    struct scan_file file = {
        .generation = generation, .size = 10, .location = volumes[volume], .volume = volume};
    (void)snprintf(file.md5, sizeof file.md5, "%s", md5);
    scan_list_add(&group.files, &file);
    return &group.files.items[group.files.count - 1];
}

static inline void add_mark(struct scan_list *list, size_t volume, uint64_t generation)
{
    const struct scan_file mark = {
        .generation = generation, .location = volumes[volume], .volume = volume};
    scan_list_add(list, &mark);
}

/* Resolves the key for a store that has `count` of the volumes. */
static inline void resolve_key(size_t count, unsigned replicas, const struct record *known,
                               uint64_t made_ms)
{
    const struct option_list all = {(char **)(void *)volumes, count};
    const struct option_list without = {(char **)(void *)&unseen, unseen != NULL};
    struct inventory *inventory;
    ck_assert_int_eq(inventory_new(&inventory, &all, &without), ST_OK);
    const struct resolve_options options = {inventory, 1, replicas, made_ms, false};
    struct resolver *resolver = resolver_new(&options);
    ck_assert_ptr_nonnull(resolver);
    ck_assert_int_eq(resolve(resolver, &group, known, &got), ST_OK);
    resolver_free(resolver);
    inventory_free(inventory);
}
