#include "common/base/table.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <time.h>

/* Where the kernel has no numbers yet the time must do. */
uint64_t hash_seed(void)
{
    uint64_t number = 0;
    if (getrandom(&number, sizeof number, GRND_NONBLOCK) != (ssize_t)sizeof number)
        number = (uint64_t)time(NULL) * 0x9e3779b97f4a7c15;
    return number;
}

/* Both halves of the product of 64 bits by 64: each bit of it depends on many of both. */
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

/* Of what most lists that are begun have in the end; more would be wasted on the short ones. */
enum { FIRST_CAPACITY = 8 };

/* By reallocarray, which refuses a size that would overflow. */
void *grow_list(void *list, size_t count, size_t *capacity, size_t size)
{
    if (count < *capacity)
        return list;
    size_t doubled = *capacity ? *capacity * 2 : FIRST_CAPACITY;
    void *grown = reallocarray(list, doubled, size);
    if (grown)
        *capacity = doubled;
    return grown;
}

/* Not in large pages, which would be taken whole for their first bytes. */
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
