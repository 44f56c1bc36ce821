/* This file implements the hash function and the allocation helpers for in-memory tables. */
#include "common/base/table.h"

#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <time.h>

#include "common/base/alloc.h"

/* Early in the boot, the kernel may have no random numbers yet. The time is then used instead. */
uint64_t hash_seed(void)
{
    uint64_t number = 0;
    if (getrandom(&number, sizeof number, GRND_NONBLOCK) != (ssize_t)sizeof number)
        number = (uint64_t)time(NULL) * 0x9e3779b97f4a7c15;
    return number;
}

/* Multiplies two words and XORs the halves of the 128-bit product, so that each bit of the result
 * depends on many bits of both. */
static uint64_t mix(uint64_t a, uint64_t b)
{
    unsigned __int128 product = (unsigned __int128)a * b;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

uint64_t hash_bytes(uint64_t seed, const char *bytes, size_t len)
{
    uint64_t hash = seed ^ len;
    uint64_t word = 0;
    for (; len >= sizeof word; bytes += sizeof word, len -= sizeof word) {
        memcpy(&word, bytes, sizeof word);
        hash = mix(hash ^ word, 0x9e3779b97f4a7c15);
    }

    word = 0;
    memcpy(&word, bytes, len);
    return mix(mix(hash ^ word, 0xd6e8feb86659fd93), seed | 1);
}

/* The initial capacity of a list. It is small because most lists stay short. */
enum { FIRST_CAPACITY = 8 };

void *grow_list(void *list, size_t count, size_t *capacity, size_t size)
{
    if (count < *capacity)
        return list;

    *capacity = *capacity ? *capacity * 2 : FIRST_CAPACITY;
    return xreallocarray(list, *capacity, size);
}

int compare_uint64(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

/* Huge pages are turned off, because writing a single byte would commit a whole huge page. */
void *pages_map(size_t len)
{
    void *memory =
        mmap(NULL, len, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (memory == MAP_FAILED)
        return NULL;
    (void)madvise(memory, len, MADV_NOHUGEPAGE);
    return memory;
}

void pages_unmap(void *memory, size_t len)
{
    if (memory)
        (void)munmap(memory, len);
}
