/* Opens temporary files, and explains their failures. */
#include "tools/larder/offsite/medium/scratch.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "tools/larder/terminal/output.h"

const char *scratch_directory(void)
{
    const char *directory = getenv("TMPDIR");
    if (directory && *directory)
        return directory;

    /* A container with a read-only root usually has only /tmp. */
    return access("/var/tmp", W_OK) == 0 ? "/var/tmp" : "/tmp";
}

bool scratch_fail(void)
{
    output_error("cannot use a temporary file in %s: %s. Free some space there, or name another "
                 "directory in the variable TMPDIR",
                 scratch_directory(), strerror(errno));
    return false;
}

FILE *scratch_open(void)
{
    SCOPED_BUF path = {};
    buf_addf(&path, "%s/larder-XXXXXX", scratch_directory());
    int descriptor = mkostemp(path.data, O_CLOEXEC);
    if (descriptor < 0) {
        scratch_fail();
        return NULL;
    }

    (void)unlink(path.data);
    FILE *file = fdopen(descriptor, "w+");
    if (!file) {
        scratch_fail();
        (void)close(descriptor);
    }
    return file;
}

bool scratch_flush(FILE *file)
{
    if (fflush(file) || ferror(file))
        return scratch_fail();
    return true;
}

char *scratch_map(FILE *file, size_t size)
{
    if (!scratch_flush(file))
        return NULL;

    void *mapped = mmap(NULL, size, PROT_READ, MAP_SHARED, fileno(file), 0);
    if (mapped == MAP_FAILED) {
        scratch_fail();
        return NULL;
    }
    return mapped;
}

void scratch_close(FILE *file)
{
    if (file)
        (void)fclose(file);
}
