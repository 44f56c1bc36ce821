/* Derives a number of event loops from the process's CPU affinity and its limit on open files. */
#include "common/base/cores.h"

#include <sched.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

/* A loop needs about 8 descriptors for itself, and more for its connections to other servers. */
enum { LOOPS_MAX = 64, DESCRIPTORS_PER_LOOP = 64 };

unsigned cores_loops_for(long cores, uint64_t descriptors)
{
    long most = (long)MIN(descriptors / DESCRIPTORS_PER_LOOP, (uint64_t)LOOPS_MAX);
    long loops = MIN(cores, most);
    return loops > 1 ? (unsigned)loops : 1;
}

unsigned cores_default_loops(void)
{
    cpu_set_t allowed;
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    if (sched_getaffinity(0, sizeof allowed, &allowed) == 0)
        cores = CPU_COUNT(&allowed);

    struct rlimit files = {.rlim_max = RLIM_INFINITY};
    (void)getrlimit(RLIMIT_NOFILE, &files);
    return cores_loops_for(cores, files.rlim_max);
}
