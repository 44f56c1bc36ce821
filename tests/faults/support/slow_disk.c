/*
 * A disk in memory, with a write cache, slow flushes and power cuts. slow_disk.py controls it.
 *
 *     slow_disk DIRECTORY MEGABYTES CONTROL_FILE
 *
 * The disk is the FUSE file DIRECTORY/disk, which backs a loop device. Its delays therefore lie
 * below the file system, and reach every program. It serves one request at a time, until DIRECTORY
 * is unmounted or standard input ends. It speaks the kernel's protocol, and needs no library.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum {
    BLOCK = 4096,
    CACHE_BLOCKS = 16384, /* A full cache writes itself out. */
    LARGEST_REQUEST = 1 << 20,
    DISK_NODE = FUSE_ROOT_ID + 1,
    VALID_SECONDS = 1000000,
};

enum hold {
    HOLD_NONE,
    HOLD_NEXT,   /* The next flush of unflushed blocks will last until the power is cut. */
    HOLD_REACHED /* That flush has begun. */
};

/* The contents of CONTROL_FILE, which both programs map. slow_disk.py has the same fields. */
struct control {
    _Atomic uint64_t flush_us;     /* The time of a flush, if anything was written before it. */
    _Atomic uint64_t spin_up_us;   /* The next read or write waits this long, and resets it. */
    _Atomic uint64_t keep_percent; /* The chance that an unflushed block survives a power cut. */
    _Atomic uint64_t cuts;         /* Incrementing this cuts the power. */
    _Atomic uint64_t hold;         /* An enum hold. */
    _Atomic uint64_t reads, writes, flushes, lost_blocks;
    _Atomic uint64_t bad_start, bad_end; /* Reads of this range of bytes fail. */
};

/* What an unflushed write has replaced, within one block. */
struct replaced {
    uint64_t offset;
    size_t length;
    char bytes[BLOCK];
};

static struct control *control;
static char *disk;
static uint64_t disk_size;
static struct replaced unflushed[CACHE_BLOCKS];
static size_t unflushed_count;
static bool is_dirty; /* Something was written since the last flush, even if it changed nothing. */
static uint64_t cuts_applied;
static int fuse;

static void reply(const struct fuse_in_header *in, const void *data, size_t length)
{
    struct fuse_out_header out = {.len = (uint32_t)(sizeof out + length), .unique = in->unique};
    struct iovec parts[] = {{&out, sizeof out}, {(void *)data, length}};
    (void)!writev(fuse, parts, 2); /* It fails only if the kernel has given up the request. */
}

static void reply_error(const struct fuse_in_header *in, int error)
{
    struct fuse_out_header out = {.len = sizeof out, .error = -error, .unique = in->unique};
    (void)!write(fuse, &out, sizeof out);
}

static void sleep_us(uint64_t us)
{
    struct timespec time = {(time_t)(us / 1000000), (long)(us % 1000000 * 1000)};
    if (us)
        nanosleep(&time, NULL);
}

/* Undoes a random part of the unflushed writes, if the power was cut since the last call. */
static void apply_cut(void)
{
    uint64_t cuts = control->cuts;
    if (cuts == cuts_applied)
        return;
    cuts_applied = cuts;
    while (unflushed_count) {
        const struct replaced *old = &unflushed[--unflushed_count];
        if ((uint64_t)random() % 100 < control->keep_percent)
            continue;
        control->lost_blocks += memcmp(disk + old->offset, old->bytes, old->length) != 0;
        memcpy(disk + old->offset, old->bytes, old->length);
    }
}

/* Returns false if the power was cut since `handle` was opened. Such a handle never works again,
 * so a file system from before the cut cannot write anything afterwards. */
static bool has_power(uint64_t handle)
{
    return handle == control->cuts;
}

static void store(uint64_t offset, const char *data, size_t length)
{
    while (length) {
        size_t part = BLOCK - offset % BLOCK < length ? BLOCK - offset % BLOCK : length;
        if (unflushed_count == CACHE_BLOCKS)
            unflushed_count = 0;
        /* Skip what does not change, so that the zeros of mkfs take no memory. */
        if (memcmp(disk + offset, data, part) != 0) {
            struct replaced *old = &unflushed[unflushed_count++];
            old->offset = offset;
            old->length = part;
            memcpy(old->bytes, disk + offset, part);
            memcpy(disk + offset, data, part);
        }
        offset += part;
        data += part;
        length -= part;
    }
}

static void serve_read(const struct fuse_in_header *in, const struct fuse_read_in *io)
{
    control->reads++;
    sleep_us(atomic_exchange(&control->spin_up_us, 0));
    uint64_t left = io->offset < disk_size ? disk_size - io->offset : 0;
    bool is_bad = io->offset < control->bad_end && io->offset + io->size > control->bad_start;
    if (has_power(io->fh) && !is_bad)
        reply(in, disk + disk_size - left, io->size < left ? io->size : left);
    else
        reply_error(in, EIO);
}

static void serve_write(const struct fuse_in_header *in, const struct fuse_write_in *io)
{
    control->writes++;
    sleep_us(atomic_exchange(&control->spin_up_us, 0));
    if (!has_power(io->fh) || io->offset + io->size > disk_size) {
        reply_error(in, EIO);
        return;
    }
    store(io->offset, (const char *)(io + 1), io->size);
    is_dirty = true;
    reply(in, &(struct fuse_write_out){.size = io->size}, sizeof(struct fuse_write_out));
}

static void serve_flush(const struct fuse_in_header *in, const struct fuse_fsync_in *io)
{
    if (is_dirty && has_power(io->fh))
        sleep_us(control->flush_us);
    uint64_t next = HOLD_NEXT;
    if (unflushed_count && atomic_compare_exchange_strong(&control->hold, &next, HOLD_REACHED))
        while (control->hold == HOLD_REACHED)
            sleep_us(1000);
    if (!has_power(io->fh)) {
        reply_error(in, EIO);
        return;
    }
    control->flushes += is_dirty;
    is_dirty = false;
    unflushed_count = 0;
    reply(in, NULL, 0);
}

static struct fuse_attr attributes_of(uint64_t node)
{
    return (struct fuse_attr){.ino = node,
                              .size = disk_size,
                              .mode = node == DISK_NODE ? S_IFREG | 0600 : S_IFDIR | 0700,
                              .nlink = 1,
                              .blksize = BLOCK};
}

static void serve(const struct fuse_in_header *in)
{
    const void *arguments = in + 1;
    switch (in->opcode) {
    case FUSE_INIT: {
        struct fuse_init_out out = {.major = 7,
                                    .minor = 31,
                                    .flags = FUSE_BIG_WRITES | FUSE_MAX_PAGES,
                                    .max_write = LARGEST_REQUEST,
                                    .max_pages = LARGEST_REQUEST / BLOCK};
        reply(in, &out, sizeof out);
        break;
    }
    case FUSE_LOOKUP: {
        struct fuse_entry_out out = {.nodeid = DISK_NODE,
                                     .entry_valid = VALID_SECONDS,
                                     .attr_valid = VALID_SECONDS,
                                     .attr = attributes_of(DISK_NODE)};
        reply(in, &out, sizeof out);
        break;
    }
    case FUSE_GETATTR: {
        struct fuse_attr_out out = {.attr_valid = VALID_SECONDS, .attr = attributes_of(in->nodeid)};
        reply(in, &out, sizeof out);
        break;
    }
    case FUSE_OPEN: {
        apply_cut();
        struct fuse_open_out out = {.fh = cuts_applied, .open_flags = FOPEN_DIRECT_IO};
        reply(in, &out, sizeof out);
        break;
    }
    case FUSE_STATFS: {
        struct fuse_statfs_out out = {.st.bsize = BLOCK};
        reply(in, &out, sizeof out);
        break;
    }
    case FUSE_READ:
        serve_read(in, arguments);
        break;
    case FUSE_WRITE:
        serve_write(in, arguments);
        break;
    case FUSE_FSYNC:
        serve_flush(in, arguments);
        break;
    case FUSE_FLUSH: /* This is close(2), which flushes no cache. */
    case FUSE_RELEASE:
    case FUSE_DESTROY:
        reply(in, NULL, 0);
        break;
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT:
        break;
    default:
        reply_error(in, ENOSYS);
    }
}

static void *exit_at_end_of_input(void *unused)
{
    (void)unused;
    while (getchar() != EOF)
        continue;
    _exit(0);
}

static void require(bool condition, const char *action)
{
    if (condition)
        return;
    fprintf(stderr, "slow_disk: cannot %s: %s\n", action, strerror(errno));
    exit(1);
}

int main(int argc, char **argv)
{
    if (argc != 4) {
        fputs("usage: slow_disk DIRECTORY MEGABYTES CONTROL_FILE\n", stderr);
        return 2;
    }
    disk_size = strtoull(argv[2], NULL, 10) << 20;
    disk = mmap(NULL, disk_size, PROT_READ | PROT_WRITE,
                MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    require(disk != MAP_FAILED, "allocate the disk");
    madvise(disk, disk_size, MADV_NOHUGEPAGE);
    int control_file = open(argv[3], O_RDWR);
    require(control_file >= 0, "open the control file");
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, control_file, 0);
    require(control != MAP_FAILED, "map the control file");
    pthread_t watcher;
    errno = pthread_create(&watcher, NULL, exit_at_end_of_input, NULL);
    require(!errno, "start a thread");
    prctl(PR_SET_TIMERSLACK, 1);
    srandom((unsigned)getpid());

    fuse = open("/dev/fuse", O_RDWR);
    require(fuse >= 0, "open /dev/fuse");
    char options[80];
    snprintf(options, sizeof options, "fd=%d,rootmode=40000,user_id=0,group_id=0", fuse);
    require(mount("slow_disk", argv[1], "fuse", 0, options) == 0, "mount the directory");
    puts("ready");
    fflush(stdout);

    static alignas(struct fuse_in_header) char request[LARGEST_REQUEST + 2 * BLOCK];
    for (;;) {
        if (read(fuse, request, sizeof request) > 0)
            serve((const struct fuse_in_header *)request);
        else if (errno != EINTR && errno != ENOENT)
            return 0;
    }
}
