/* Collects CA certificates in a file in memory, and names that file in rclone's environment. */
#include "tools/larder/follow/rclone_trust.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/http/http_tls.h"
#include "tools/larder/terminal/output.h"

static char noted_store[PATH_MAX];
static struct buf noted_files;

void rclone_trust_note_store(const char *dir)
{
    (void)snprintf(noted_store, sizeof noted_store, "%s", dir);
}

void rclone_trust_note_files(const char *paths)
{
    buf_clear(&noted_files);
    buf_adds(&noted_files, paths);
}

/* Returns false if `path` is NULL, or if the file cannot be read. */
static bool add_file(struct buf *bundle, const char *path)
{
    SCOPED_BUF text = {};
    if (!path || durable_read(AT_FDCWD, path, &text))
        return false;

    buf_addf(bundle, "\n%s", buf_text(&text));
    return true;
}

/* Adds the CA that `larder server` has created for the store in a directory, if there is one. */
static void add_store(struct buf *bundle, const char *dir)
{
    if (!dir || !*dir)
        return;

    SCOPED_BUF path = {};
    buf_addf(&path, "%s/security/ca.pem", dir);
    (void)add_file(bundle, buf_text(&path));
}

/* Adds the file that a variable's value names, unless that is NULL. Newer versions of rclone also
 * accept a list with commas. */
static void add_value(struct buf *bundle, const char *value)
{
    if (!value || add_file(bundle, value))
        return;

    SCOPED_BUF list = {};
    buf_adds(&list, value);
    for (char *rest = list.data; rest;)
        (void)add_file(bundle, strsep(&rest, ","));
}

static void add_noted_files(struct buf *bundle)
{
    SCOPED_BUF lines = {};
    buf_adds(&lines, buf_text(&noted_files));
    for (char *rest = lines.data; rest && *rest;)
        add_value(bundle, strsep(&rest, "\n"));
}

/* Sets the variable to the path of a file with the bundle. Child processes inherit that file. */
static bool export_bundle(const char *name, const struct buf *bundle)
{
    int file = memfd_create("larder", 0);
    if (file < 0 || durable_write_all(file, bundle->data, bundle->len))
        return false;

    char path[32];
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", file);
    return !setenv(name, path, 1);
}

bool rclone_trust_extend(const char *other_file)
{
    /* Prefer SSL_CERT_FILE, with which rclone still reads the system's directory of certificates.
     * TARGET's provider may need those. */
    const char *chosen = getenv("RCLONE_CA_CERT");
    const char *name = chosen && *chosen ? "RCLONE_CA_CERT" : "SSL_CERT_FILE";

    SCOPED_BUF bundle = {};
    http_tls_export_cas(&bundle);
    (void)add_file(&bundle, other_file);
    add_store(&bundle, noted_store);
    add_store(&bundle, getenv("LARDER_STORE"));
    add_noted_files(&bundle);
    add_value(&bundle, getenv(name));
    add_value(&bundle, getenv("AWS_CA_BUNDLE"));
    (void)unsetenv("AWS_CA_BUNDLE"); /* With it, rclone 1.60 cannot open any S3 remote. */

    if (bundle.len && !export_bundle(name, &bundle)) {
        output_error("cannot create a temporary file for rclone: %s", strerror(errno));
        return false;
    }
    return true;
}
