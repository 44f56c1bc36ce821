/*
 * The forecast fills a model of the store with infinitely small objects, in rounds. In each round,
 * every volume gets the share of the data that placement aims for (shares.h), until the next file
 * system is full. The rounds end when too few volumes are left for the replicas.
 */
#include "master/volumes/placement/forecast.h"

#include <math.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/format/erasure/fragment.h"
#include "master/volumes/layout.h"
#include "master/volumes/volumes_state.h"

/* A file system counts as full once less than this part of its space is left. That lets similar
 * disks fill up in the same round, which limits the number of rounds. */
static const double NEARLY_NOTHING = 0.005;
/* Objects fit for as long as this part of all keys can get their replicas. */
static const double NEARLY_ALL = 0.99;

/* A volume or zone. Its `share` is the number of replicas that it gets of an average object.
 * divide() makes that proportional to `weight`, but keeps it between `least` and `most`. */
struct receiver {
    double weight, least, most, share;
};

/* A disk that accepts objects. Of the disks on one file system, the first represents it. */
struct model_disk {
    uint64_t device;
    size_t volume; /* The position in `volumes` of struct model. */
    double keys;   /* The part of the volume's keys that belong on this disk. */
    struct model_disk *file_system;
    double space, left; /* The file system's usable bytes at first, and now. */
    double rate;        /* The bytes that the file system gets for each byte of new objects. */
};

struct model {
    /* The volumes are ordered by zone. `most` is the part of the keys that a volume accepts. */
    struct receiver *volumes, *zones;
    double *weights;     /* For each volume, its configured weight. */
    size_t *zone_starts; /* For each zone, and for their end, the position in `volumes`. */
    struct model_disk *disks;
    size_t volume_count, zone_count, disk_count;
    unsigned replicas; /* The value of --replicas. */
};

/* --- Building the model, under the table's lock --- */

/* Adds the volume, and those of its disks that accept objects. Returns false if the volume accepts
 * objects, but has not reported its file systems. */
static bool add_volume(struct model *model, const struct volume *volume, unsigned subvolumes)
{
    size_t position = model->volume_count++;
    unsigned existing = 0;
    model->weights[position] = (double)zoning_weight(&volume->facts.zoning);
    for (size_t i = 0; i < volume->subvolume_count; i++)
        existing += layout_uses(subvolumes, volume->subvolumes[i].name);

    for (size_t i = 0; i < volume->subvolume_count; i++) {
        const struct subvolume_report *disk = &volume->subvolumes[i];
        if (!layout_holds_objects(volume, subvolumes, disk->name) ||
            !volume_writable(volumes_state_of(volume, disk->name)) ||
            !volumes_keeps_replicas(volume, disk->name))
            continue;
        if (!disk->device)
            return false;

        /* The subvolumes that do not exist yet will be created in the volume's own directory. */
        double count = layout_uses(subvolumes, disk->name) ? 1 : subvolumes - existing;
        model->disks[model->disk_count++] = (struct model_disk){.device = disk->device,
                                                                .volume = position,
                                                                .keys = count / subvolumes,
                                                                .space = (double)disk->usable};
    }

    return volume->subvolume_count || !volume_writable(volumes_state_of(volume, NULL));
}

/* Adds the volumes that should hold replicas, even if they are down or full. */
static bool build(struct model *model, const struct volumes *volumes)
{
    size_t size = volumes->count + 1, disks = 1;
    for (size_t i = 0; i < volumes->count; i++)
        disks += volumes->list[i]->subvolume_count;

    *model = (struct model){.volumes = xcalloc(size, sizeof *model->volumes),
                            .zones = xcalloc(size, sizeof *model->zones),
                            .weights = xcalloc(size, sizeof *model->weights),
                            .zone_starts = xcalloc(size, sizeof *model->zone_starts),
                            .disks = xcalloc(disks, sizeof *model->disks),
                            .replicas = volumes->replicas};

    for (size_t zone = 0; zone < volumes->count; zone++) {
        for (size_t i = zone; i < volumes->count; i++) {
            const struct volume *volume = volumes->list[i];
            if (volume->zone == zone && volumes_keeps_replicas(volume, NULL) &&
                !add_volume(model, volume, volumes->subvolumes))
                return false;
        }
        if (model->volume_count > model->zone_starts[model->zone_count])
            model->zone_starts[++model->zone_count] = model->volume_count;
    }
    return true;
}

static int by_device_and_space(const void *left, const void *right)
{
    const struct model_disk *a = left, *b = right;
    if (a->device != b->device)
        return a->device < b->device ? -1 : 1;
    return (a->space < b->space) - (a->space > b->space);
}

/* Groups the disks by file system. The disk with the most usable space represents its file system.
 * Volumes with different reserves may share one, and the smallest reserve then decides how much it
 * can hold. */
static void find_file_systems(struct model *model)
{
    qsort(model->disks, model->disk_count, sizeof *model->disks, by_device_and_space);
    for (size_t i = 0; i < model->disk_count; i++) {
        struct model_disk *disk = &model->disks[i];
        disk->file_system = i && disk[-1].device == disk->device ? disk[-1].file_system : disk;
        disk->left = disk->space;
    }
}

/* --- One round --- */

/* Returns the bytes that the disk's file system can get before the disk is full. */
static double space_left(const struct model_disk *disk)
{
    double left = disk->space - (disk->file_system->space - disk->file_system->left);
    return left > disk->space * NEARLY_NOTHING + 1 ? left : 0;
}

/* Updates which part of the keys each volume and zone accepts. Returns the number of zones that
 * accept any keys. */
static size_t find_accepting(struct model *model)
{
    size_t open_zones = 0;
    for (size_t i = 0; i < model->volume_count; i++)
        model->volumes[i].most = 0;
    for (size_t i = 0; i < model->disk_count; i++)
        if (space_left(&model->disks[i]) > 0)
            model->volumes[model->disks[i].volume].most += model->disks[i].keys;

    for (size_t z = 0; z < model->zone_count; z++) {
        struct receiver *zone = &model->zones[z];
        *zone = (struct receiver){};
        for (size_t i = model->zone_starts[z]; i < model->zone_starts[z + 1]; i++) {
            model->volumes[i].weight = model->weights[i] * model->volumes[i].most;
            zone->weight += model->volumes[i].weight;
            zone->most += model->volumes[i].most;
        }
        open_zones += zone->most > 0;
    }
    return open_zones;
}

/* Returns how many replicas nearly all keys can get, but at most `wanted`. */
static unsigned possible_replicas(const struct model *model, unsigned wanted)
{
    double at_least[PLACEMENT_BEST_MAX + 1] = {1}; /* The part of the keys with N replicas. */
    for (size_t i = 0; i < model->volume_count; i++)
        for (unsigned n = wanted; n > 0; n--)
            at_least[n] += (at_least[n - 1] - at_least[n]) * model->volumes[i].most;

    while (wanted && at_least[wanted] < NEARLY_ALL)
        wanted--;
    return wanted;
}

/* Divides `total` in proportion to the weights, as far as `least` and `most` allow. It finds the
 * share for each unit of weight by bisection. */
static void divide(double total, struct receiver *list, size_t count)
{
    double low = 1e-18, high = 1e6; /* The bounds of the share for each unit of weight. */
    if (count == 1)
        list->share = fmin(total, list->most);

    for (int step = 0; count > 1 && step < 24; step++) {
        double middle = sqrt(low * high), sum = 0;
        for (size_t i = 0; i < count; i++) {
            list[i].share = fmin(fmax(middle * list[i].weight, list[i].least), list[i].most);
            sum += list[i].share;
        }
        if (sum < total)
            low = middle;
        else
            high = middle;
    }
}

/* Divides the replicas among the zones, and then among their volumes. A zone gets a further replica
 * of an object only if no other zone with fewer can accept it. */
static void set_shares(struct model *model, unsigned replicas)
{
    /* Find the lowest number of replicas per zone at which nearly all replicas can be placed. Each
     * zone then gets between `level` - 1 and `level`, as far as it accepts them. */
    unsigned level = 0;
    for (double placed = 0; level < replicas && placed < replicas * NEARLY_ALL;) {
        level++;
        placed = 0;
        for (size_t z = 0; z < model->zone_count; z++)
            placed += fmin(model->zones[z].most, level);
    }

    for (size_t z = 0; z < model->zone_count; z++) {
        model->zones[z].least = fmin(model->zones[z].most, level - 1);
        model->zones[z].most = fmin(model->zones[z].most, level);
    }

    divide(replicas, model->zones, model->zone_count);
    for (size_t z = 0; z < model->zone_count; z++)
        divide(model->zones[z].share, model->volumes + model->zone_starts[z],
               model->zone_starts[z + 1] - model->zone_starts[z]);
}

/* Adds objects until the next disk is full, and returns their size. Some disk must have space. */
static double fill(struct model *model)
{
    struct model_disk *const end = model->disks + model->disk_count;
    double bytes = INFINITY;
    for (struct model_disk *disk = model->disks; disk < end; disk++) {
        const struct receiver *volume = &model->volumes[disk->volume];
        disk->rate = 0;
        if (space_left(disk) > 0)
            disk->file_system->rate += volume->share * disk->keys / volume->most;
    }

    for (const struct model_disk *disk = model->disks; disk < end; disk++)
        if (space_left(disk) > 0)
            bytes = fmin(bytes, space_left(disk) / disk->file_system->rate);

    for (struct model_disk *disk = model->disks; disk < end; disk++)
        disk->left -= bytes * disk->rate;
    return bytes;
}

/* --- The forecast --- */

/* Volumes can report any size, so the result may be out of range. */
static uint64_t whole_bytes(double bytes)
{
    return (uint64_t)fmin(bytes, 0x1p62);
}

/* Fills the model for as long as new objects can get the number of replicas that they get now. */
static struct forecast run(struct model *model, unsigned wanted, unsigned min_replicas)
{
    double bytes = 0, bytes_in_zones = 0;
    size_t open_zones = find_accepting(model);
    unsigned replicas = possible_replicas(model, wanted);
    if (!replicas || replicas < min_replicas)
        return (struct forecast){};

    /* Every round fills at least one disk. */
    for (size_t round = 0;
         round < model->disk_count && possible_replicas(model, replicas) == replicas; round++) {
        set_shares(model, replicas);
        bytes += fill(model);
        if (open_zones >= replicas || open_zones == model->zone_count)
            bytes_in_zones = bytes;
        open_zones = find_accepting(model);
    }

    return (struct forecast){replicas, whole_bytes(bytes), whole_bytes(bytes_in_zones), 0};
}

/* The caller frees the model with free_model(), even after a failure. */
static bool make_model(struct model *model, struct volumes *volumes)
{
    (void)pthread_rwlock_rdlock(&volumes->lock);
    bool known = build(model, volumes);
    (void)pthread_rwlock_unlock(&volumes->lock);
    if (known)
        find_file_systems(model);
    return known;
}

static void free_model(struct model *model)
{
    free(model->volumes);
    free(model->zones);
    free(model->weights);
    free(model->zone_starts);
    free(model->disks);
}

bool forecast_space(struct volumes *volumes, unsigned replicas, unsigned min_replicas,
                    struct forecast *forecast)
{
    struct model model;
    bool known = make_model(&model, volumes);
    if (known)
        *forecast = run(&model, replicas, min_replicas);
    free_model(&model);
    return known;
}

/* Returns true if nearly all keys can still get K+M fragments, with at most M in a zone if there
 * are several zones. It also updates the model with find_accepting(). */
static bool accepts_code(struct model *model, struct code code)
{
    unsigned fragments = code_fragments(code);
    double spread = 0;
    (void)find_accepting(model);
    for (size_t z = 0; z < model->zone_count; z++)
        spread += fmin(model->zones[z].most, code.parity);
    return possible_replicas(model, fragments) == fragments &&
           (model->zone_count == 1 || spread >= fragments * NEARLY_ALL);
}

/* The fragments of an object are placed like K+M replicas of one that is K times smaller. Once too
 * few disks are left for them, new objects stay replicated on the remaining disks. */
uint64_t forecast_coded_space(struct volumes *volumes, const struct code *code)
{
    struct model model;
    double bytes = 0;
    bool known = make_model(&model, volumes);
    for (size_t round = 0; known && round < model.disk_count && accepts_code(&model, *code);
         round++) {
        set_shares(&model, code_fragments(*code));
        bytes += fill(&model) * code->data;
    }

    if (bytes > 0)
        bytes += (double)run(&model, model.replicas, model.replicas).bytes_in_zones;

    free_model(&model);
    return whole_bytes(bytes);
}
