/* Reads the configuration of the store on this machine; see local_config.h. */
#include "tools/larder/terminal/local_config.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/options/options.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/memory_paths.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"
#include "tools/larder/terminal/running_store.h"

#define LOOPBACK "127.0.0.1"

/* A client takes up to 16 masters, and needs room for those to which it is redirected. */
enum { DEFAULT_PORT = 3000, MASTERS_KEPT = 8 };

/* The options that matter to a client, from any of the configuration files. */
struct settings {
    struct option_list dirs, masters;
    char *listen, *advertise, *cert, *ca, *secret, *credentials, *accounts, *s3, *s3_url, *offsite;
    unsigned port;
};

static struct settings parsed; /* The file that was read last. */
static const struct option_spec options[] = {
    {.name = "dir", .kind = OPTION_LIST, .target = &parsed.dirs},
    {.name = "master", .kind = OPTION_LIST, .target = &parsed.masters},
    {.name = "listen", .kind = OPTION_TEXT, .target = &parsed.listen},
    {.name = "advertise", .kind = OPTION_TEXT, .target = &parsed.advertise},
    {.name = "port", .kind = OPTION_UNSIGNED, .target = &parsed.port, .max = 65535},
    {.name = "tls-cert", .kind = OPTION_TEXT, .target = &parsed.cert},
    {.name = "tls-ca", .kind = OPTION_TEXT, .target = &parsed.ca},
    {.name = "secret", .kind = OPTION_TEXT, .target = &parsed.secret},
    {.name = "credentials", .kind = OPTION_TEXT, .target = &parsed.credentials},
    {.name = "accounts", .kind = OPTION_TEXT, .target = &parsed.accounts},
    {.name = "s3", .kind = OPTION_TEXT, .target = &parsed.s3},
    {.name = "s3-url", .kind = OPTION_TEXT, .target = &parsed.s3_url},
    {.name = "offsite", .kind = OPTION_TEXT, .target = &parsed.offsite},
};
static const struct option_program program = {
    .name = "larder", .options = options, .count = countof(options)};

/* The results. An empty buffer means that there is none. `skipped` is the sentence that
 * local_config_advise() appends, and `has_skipped_file` means that it is about an unusable file. */
static struct buf master, own_address, ca, secret, accounts, s3, disk, skipped;
static bool has_skipped_file;
static bool from_server;  /* The results come from a client.conf. */
static bool is_service;   /* local_config_discover() has found the store in server.conf. */
static bool has_searched; /* local_config_discover() has run, so the user has named no store. */

static bool is_set(const char *text)
{
    return text && *text;
}

/* Reads DIR/NAME into `parsed`. Returns 0, or an errno that is EINVAL if the file is invalid. */
static int read_file(const char *dir, const char *name)
{
    SCOPED_BUF path = {}, text = {};
    buf_addf(&path, "%s/%s", dir, name);
    options_free(&program);
    parsed.port = DEFAULT_PORT;

    enum status st = durable_read(AT_FDCWD, buf_text(&path), &text);
    int error = 0;
    if (st)
        error = st == ST_CORRUPT ? EFBIG : errno;
    else if (!options_config_subset(&program, buf_text(&text), text.len, buf_text(&path)))
        error = EINVAL;

    if (error == EACCES || error == EIO)
        local_config_skip(buf_text(&path));
    return error;
}

/* A relative path starts at the root, which is the working directory of a service. */
static void keep_path(struct buf *result, const char *path)
{
    if (is_set(path))
        buf_addf(result, "%s%s", *path == '/' ? "" : "/", path);
}

static void add_master(const char *address)
{
    bool needs_scheme = is_set(parsed.cert) && !strstr(address, "://");
    buf_addf(&master, "%s%s%s", master.len ? "," : "", needs_scheme ? "https://" : "", address);
}

static void forget_skipped(void)
{
    buf_free(&skipped);
    has_skipped_file = false;
}

/* Keeps the files of the store that was found. A server without a certificate may still have CA
 * certificates, for etcd, but they must not turn on TLS here. */
static void keep_files(const char *accounts_path)
{
    if (strcasestr(buf_text(&master), "https://"))
        keep_path(&ca, parsed.ca);
    keep_path(&secret, parsed.secret);
    keep_path(&accounts, accounts_path);
    if (is_set(parsed.s3_url))
        buf_adds(&s3, parsed.s3_url);
    if (is_set(parsed.advertise))
        buf_adds(&own_address, parsed.advertise);
    forget_skipped();
}

/* Keeps the settings of client.conf or volume.conf. Returns false if it names no master. */
static bool keep_masters(void)
{
    if (!parsed.masters.count)
        return false;

    for (size_t i = 0; i < parsed.masters.count && i < MASTERS_KEPT; i++)
        add_master(parsed.masters.items[i]);
    keep_files(parsed.accounts);
    if (!s3.len && is_set(parsed.s3))
        buf_adds(&s3, parsed.s3);
    return true;
}

/* The directory is LARDER_CONFIG_DIR, or by default /etc/larder. If it was installed elsewhere,
 * `make install` has recorded that in PREFIX/share/larder/config-dir, so that the program need not
 * be compiled again. */
void local_config_find_dir(struct buf *dir)
{
    const char *variable = getenv("LARDER_CONFIG_DIR");
    if (variable) {
        buf_adds(dir, variable);
        return;
    }

    char self[PATH_MAX] = "";
    ssize_t len = readlink("/proc/self/exe", self, sizeof self - 1);
    const char *name = len > 0 ? strrchr(self, '/') : NULL;
    SCOPED_BUF path = {};
    if (name)
        buf_addf(&path, "%.*s/../share/larder/config-dir", (int)(name - self), self);

    if (durable_read(AT_FDCWD, buf_text(&path), dir)) {
        buf_clear(dir);
        buf_adds(dir, "/etc/larder");
    }
    buf_truncate(dir, strcspn(buf_text(dir), "\n"));
}

/* --- The disks of `larder server`, each of which has a client.conf --- */

/* Returns 0 if the file can be read, and otherwise an errno. access() misses a failing disk. */
static int read_error(const char *path)
{
    char byte;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return errno;

    int error = read(fd, &byte, 1) < 0 ? errno : 0;
    (void)close(fd);
    return error;
}

/* Returns whether the path is set, and its file cannot be read for a reason other than
 * permissions. */
static bool is_lost(const struct buf *path)
{
    int error = path->len ? read_error(buf_text(path)) : 0;
    return error && error != EACCES;
}

/* The client.conf of an older release names the files on the first disk. If `path` is one of those
 * and is lost, this replaces it with the copy on the disk `dir`. */
static void prefer_surviving_copy(struct buf *path, const char *dir, const char *name)
{
    SCOPED_BUF copy = {};
    const char *folder = strstr(buf_text(path), "/security/");
    buf_addf(&copy, "%s/security-copy/%s", dir, name);
    if (folder && !strcmp(strrchr(folder, '/') + 1, name) && is_lost(path) && !is_lost(&copy)) {
        buf_clear(path);
        buf_adds(path, buf_text(&copy));
    }
}

static void clear_results(void)
{
    struct buf *results[] = {&master, &own_address, &ca, &secret, &accounts, &s3, &disk};
    for (size_t i = 0; i < countof(results); i++)
        buf_clear(results[i]);
    from_server = is_service = false;
}

/* Replaces the results with those of DIR/client.conf. Returns 0, or an errno as read_file() does,
 * in which case the results are unchanged. */
static int load_disk(const char *dir)
{
    int error = read_file(dir, "client.conf");
    if (error || !parsed.masters.count)
        return error ? error : EINVAL;

    clear_results();
    from_server = keep_masters();
    buf_adds(&disk, dir);
    prefer_surviving_copy(&ca, dir, "ca.pem");
    prefer_surviving_copy(&secret, dir, "secret");
    return 0;
}

static bool has_usable_disk(void)
{
    return from_server && !is_lost(&ca) && !is_lost(&secret);
}

/* Compares two paths, and ignores their final slashes. */
static bool is_same_path(const char *a, const char *b)
{
    size_t same = 0;
    while (a[same] && a[same] == b[same])
        same++;
    return !a[same + strspn(a + same, "/")] && !b[same + strspn(b + same, "/")];
}

/* Takes the list of disks out of `parsed`, so that the next file can be read into that. */
static struct option_list take_dirs(void)
{
    struct option_list dirs = parsed.dirs;
    parsed.dirs = (struct option_list){};
    return dirs;
}

/* Loads the first disk in the file `name` whose files can be read, or else the last that has a
 * client.conf. If `member` is not NULL, this does nothing unless that is one of the disks. Returns
 * whether a client.conf is loaded afterwards. */
static bool try_server(const char *config_dir, const char *name, const char *member)
{
    if (read_file(config_dir, name))
        return false;

    struct option_list dirs = take_dirs();
    bool applies = !member;
    for (size_t i = 0; i < dirs.count && !applies; i++)
        applies = is_same_path(dirs.items[i], member);

    for (size_t i = 0; i < dirs.count; i++) {
        if (applies && !has_usable_disk())
            (void)load_disk(dirs.items[i]);
        free(dirs.items[i]);
    }
    free(dirs.items);
    return from_server;
}

const char *local_config_advise_user(void)
{
    return geteuid() ? "with sudo" : "as the user who owns the store's files, instead of root";
}

static void report_unusable_store(const char *dir, int error)
{
    static const char other_disk[] = "If that disk has failed, name another disk of the store";
    if (error == ENOENT || error == ENOTDIR)
        output_error("--store or LARDER_STORE: %s has no client.conf, so its disk is missing, or "
                     "'larder server' has yet to create or join a store on it. Mount that disk, "
                     "name another disk of "
                     "the store, or name a master with -m URL",
                     dir);
    else if (error == EACCES)
        output_error("--store or LARDER_STORE: cannot read %s/client.conf: %s. Run the command %s",
                     dir, strerror(error), local_config_advise_user());
    else if (error != EINVAL)
        output_error("--store or LARDER_STORE: cannot read %s/client.conf: %s. %s", dir,
                     strerror(error), other_disk);
    else
        output_error("--store or LARDER_STORE: %s/client.conf is invalid or names no master. "
                     "Restart 'larder server' to write it again",
                     dir);
}

bool local_config_load_store(const char *dir)
{
    int error = load_disk(dir);
    if (error != EACCES && !has_usable_disk()) {
        SCOPED_BUF config_dir = {};
        local_config_find_dir(&config_dir);
        if (config_dir.len)
            (void)try_server(config_dir.data, "server.conf", dir);
    }

    if (!from_server)
        report_unusable_store(dir, error);
    options_free(&program);
    return from_server;
}

/* Parses the first address of a list, and advances *list to the next. */
static bool take_address(const char **list, struct address *address)
{
    size_t len = strcspn(*list, ",");
    const char *why = address_parse(address, *list, len, ADDRESS_ANY_SCHEME);
    *list += len + strspn(*list + len, ", ");
    return !why;
}

static bool is_listed(const struct address *named)
{
    struct address local;
    for (const char *list = buf_text(&master); *list && take_address(&list, &local);)
        if (named->port == local.port && address_hosts_equal(named->host, local.host))
            return !*named->scheme || !strcmp(named->scheme, *local.scheme ? local.scheme : "http");
    return false;
}

bool local_config_lists(const char *masters)
{
    struct address named;
    do {
        if (!take_address(&masters, &named) || !is_listed(&named))
            return false;
    } while (*masters);
    return true;
}

void local_config_load_for(const char *masters)
{
    const char *dir = getenv("LARDER_STORE");
    if (proxy_is_used())
        return;

    if (is_set(dir)) {
        (void)load_disk(dir);
        options_free(&program);
    } else {
        local_config_discover();
        has_searched = false;
        forget_skipped(); /* An unreadable file may belong to another store. */
    }
    if (local_config_lists(masters))
        return;

    if (ca.len || secret.len)
        buf_addf(&skipped,
                 ". The CA and the cluster secret of this machine's store were not used, because "
                 "they apply only to %s",
                 buf_text(&master));
    clear_results();
}

/* --- The services of the package --- */

/* Keeps the settings of master.conf, and returns whether that describes a store. The package
 * installs it on every machine, so it counts only if it makes a difference to clients. */
static bool try_master(const char *config_dir)
{
    if (read_file(config_dir, "master.conf") || !parsed.port)
        return false;

    if (parsed.listen)
        address_trim_host(parsed.listen);
    const char *host = parsed.listen ? parsed.listen : LOOPBACK;
    bool is_default = strcmp(host, LOOPBACK) == 0 && parsed.port == DEFAULT_PORT &&
                      !is_set(parsed.cert) && !is_set(parsed.secret) && !is_set(parsed.credentials);
    if (is_default)
        return false;

    if (!*host || !strcmp(host, "*") || address_is_wildcard(host))
        host = LOOPBACK;

    /* A certificate is normally for the advertised name. That name may belong to a proxy that is
     * not reachable from here, so the listening address is tried too. */
    if (is_set(parsed.cert) && is_set(parsed.advertise))
        add_master(parsed.advertise);
    char address[ADDRESS_URL_SIZE];
    (void)address_format(address, sizeof address, host, parsed.port);
    if (!master.len || strcmp(address, parsed.advertise) != 0)
        add_master(address);

    keep_files(parsed.credentials);
    return true;
}

/* Like master.conf, volume.conf counts only if it makes a difference to clients. */
static bool try_volume(const char *config_dir)
{
    if (read_file(config_dir, "volume.conf"))
        return false;
    bool is_default = parsed.masters.count == 1 &&
                      strcmp(parsed.masters.items[0], LOOPBACK ":3000") == 0 &&
                      !is_set(parsed.cert) && !is_set(parsed.secret);
    if (is_default)
        return false;
    return keep_masters();
}

/* Only the container image has image.conf, which lists the directories that are usual with
 * MinIO. */
void local_config_discover(void)
{
    SCOPED_BUF dir = {};
    has_searched = true;
    local_config_find_dir(&dir);

    clear_results();
    if (dir.len) {
        /* The first file that describes a store is used. */
        is_service = try_server(dir.data, "server.conf", NULL);
        if (!is_service && !try_master(dir.data) && !try_volume(dir.data))
            (void)try_server(dir.data, "image.conf", NULL);
    }

    options_free(&program);
}

bool local_config_is_service(void)
{
    return is_service;
}

bool local_config_awaits_store(void)
{
    SCOPED_BUF path = {};
    local_config_find_dir(&path);
    if (!has_searched || master.len || has_skipped_file || !path.len)
        return false;

    /* A container has that file too, but no service. */
    buf_adds(&path, "/server.conf");
    return access(buf_text(&path), F_OK) == 0 && access("/run/systemd/system", F_OK) == 0;
}

bool local_config_is_image(void)
{
    return access("/etc/larder/image.conf", F_OK) == 0;
}

/* --- The folder of `larder offsite` --- */

/* Another user's server could not read this user's files, and could make it write anywhere. */
static void read_offsite(const char *dir, struct buf *folder)
{
    SCOPED_BUF path = {};
    struct stat info;
    buf_addf(&path, "%s/client.conf", dir);
    bool is_own = !stat(buf_text(&path), &info) && info.st_uid == geteuid();
    if (is_own && !read_file(dir, "client.conf"))
        keep_path(folder, parsed.offsite);
}

/* Tries each disk in the file `name` of the configuration's directory. */
static void search_offsite(const char *name, struct buf *folder)
{
    SCOPED_BUF config_dir = {};
    local_config_find_dir(&config_dir);
    if (!config_dir.len || read_file(config_dir.data, name))
        return;

    struct option_list dirs = take_dirs();
    for (size_t i = 0; i < dirs.count; i++) {
        if (!folder->len)
            read_offsite(dirs.items[i], folder);
        free(dirs.items[i]);
    }
    free(dirs.items);
}

bool local_config_find_offsite(struct buf *folder)
{
    SCOPED_BUF running = {};
    const char *named = getenv("LARDER_STORE");
    buf_clear(folder);

    if (is_set(named)) {
        read_offsite(named, folder);
    } else {
        search_offsite("server.conf", folder);
        search_offsite("image.conf", folder);
        if (!folder->len && running_store_find(&running))
            read_offsite(buf_text(&running), folder);
    }

    options_free(&program);
    return folder->len > 0;
}

/* --- The results --- */

static const char *text_or_null(const struct buf *result)
{
    return result->len ? buf_text(result) : NULL;
}

const char *local_config_master(void)
{
    return text_or_null(&master);
}

const char *local_config_own_address(void)
{
    return text_or_null(&own_address);
}

const char *local_config_ca(void)
{
    return text_or_null(&ca);
}

const char *local_config_secret(void)
{
    return text_or_null(&secret);
}

const char *local_config_accounts(void)
{
    return text_or_null(&accounts);
}

const char *local_config_disk(void)
{
    return disk.len ? disk.data : NULL;
}

const char *local_config_s3(void)
{
    return text_or_null(&s3);
}

bool local_config_has_secrets_in_memory(void)
{
    const char *const paths[] = {local_config_secret(), local_config_accounts()};
    for (size_t i = 0; i < countof(paths); i++)
        if (paths[i] && text_after_prefix(paths[i], MEMORY_DIR_OF_SECRETS))
            return true;
    return false;
}

bool local_config_is_locked(const char *path)
{
    return text_after_prefix(path, MEMORY_DIR_OF_SECRETS) && read_error(path) == ENOENT;
}

/* Only the first file is reported, because the others usually have the same cause. */
void local_config_skip(const char *path)
{
    if (skipped.len)
        return;
    int error = read_error(path);
    if (local_config_is_locked(path)) {
        buf_adds(&skipped, ". " LOCAL_CONFIG_LOCKED);
        has_skipped_file = true;
        return;
    }

    buf_addf(&skipped, ". This machine's %s could not be %s (%s); ", path, error ? "read" : "used",
             error ? strerror(error) : "its content is invalid");
    if (error == EACCES)
        buf_addf(&skipped, "run the command %s", local_config_advise_user());
    else
        buf_adds(&skipped, "restore the file, or name another disk with --store");
    has_skipped_file = true;
}

/* Appends all that the user has yet to set in order to do without this machine's files. */
static void add_missing_variables(struct buf *message, bool has_credentials)
{
    const char *missing[3];
    size_t count = 0;
    if (!master.len && has_searched)
        missing[count++] = "LARDER_MASTER to the store's URL";
    if (!is_set(getenv("LARDER_TLS_CA")) && (!master.len || (ca.len && read_error(ca.data))))
        missing[count++] = "LARDER_TLS_CA to a copy of the store's ca.pem";
    if (!has_credentials)
        missing[count++] = "LARDER_ACCESS_KEY and LARDER_SECRET_KEY to an access key";

    for (size_t i = 0; i < count; i++) {
        const char *separator = i + 1 < count ? ", " : ", and ";
        buf_addf(message, "%s%s", i ? separator : ". Otherwise, set ", missing[i]);
    }
}

void local_config_advise(struct buf *message)
{
    SCOPED_BUF dir = {};
    buf_adds(message, buf_text(&skipped));
    bool has_credentials = access_key_is_set() || secret_is_set();
    if (has_skipped_file)
        add_missing_variables(message, has_credentials);
    if (has_searched && !master.len && !has_credentials && running_store_find(&dir))
        buf_addf(message,
                 ". On this machine, it is enough to add --store %s, or to set "
                 "LARDER_STORE to that directory",
                 buf_text(&dir));
}
