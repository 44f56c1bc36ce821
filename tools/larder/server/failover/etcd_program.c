/* Finds etcd, issues its certificates, and builds its command line, for releases from 3.4 on. */
#include "tools/larder/server/failover/etcd_program.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/security/certificates.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/output.h"

#define CERT_FILE "security/etcd.pem"
#define CA_FILE   "security/etcd-ca.pem"

enum { VERSION_TIMEOUT_MS = 10000, OLDEST_MINOR = 4 };

/* Removes the ETCD_ variables, because etcd exits if a variable repeats an option. It also removes
 * the web proxy, through which etcd would otherwise reach its peers.
 *
 * ETCD_UNSUPPORTED_ARCH stays, because it is not an option. It is set on arm64, where etcd 3.4
 * would exit without it, and which later releases support. On other architectures, that risk is the
 * operator's to take. */
void etcd_program_clear_environment(void)
{
#ifdef __aarch64__
    (void)setenv("ETCD_UNSUPPORTED_ARCH", "arm64", 0);
#endif
    (void)unsetenv("https_proxy");
    (void)unsetenv("HTTPS_PROXY");

    for (size_t i = 0; environ[i];) {
        char name[256];
        const char *variable = environ[i];
        (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(variable, "="), variable);
        if (strncmp(name, "ETCD_", 5) == 0 && strcmp(name, "ETCD_UNSUPPORTED_ARCH") != 0)
            (void)unsetenv(name);

        /* If unsetenv() has removed the variable, the next one has moved into its place. */
        if (environ[i] == variable)
            i++;
    }
}

/* --- Finding the program --- */

static bool find_in_path(char path[FILE_PATH_SIZE], struct stat *info)
{
    const char *list = getenv("PATH");
    for (const char *at = list ? list : "/usr/bin"; *at; at += strspn(at, ":")) {
        size_t len = strcspn(at, ":");
        (void)snprintf(path, FILE_PATH_SIZE, "%.*s/etcd", (int)len, at);
        if (len && !stat(path, info) && S_ISREG(info->st_mode) && !access(path, X_OK))
            return true;
        at += len;
    }
    return false;
}

static void read_version(struct etcd_program *etcd)
{
    static const char prefix[] = "etcd Version: ";
    struct child child = {};
    child_set_path(&child, "etcd", etcd->path);
    child_add(&child, "--version");

    /* On some architectures, a warning comes first. */
    const char *output = child_read_output(&child, VERSION_TIMEOUT_MS);
    const char *line = strstr(output, prefix);
    const char *version = line ? line + strlen(prefix) : "";
    (void)snprintf(etcd->version, sizeof etcd->version, "%.*s", (int)strspn(version, "0123456789."),
                   version);
    child_free(&child);

    etcd->minor = strncmp(etcd->version, "3.", 2) == 0 ? strtoul(etcd->version + 2, NULL, 10) : 0;

    etcd->problem[0] = 0;
    if (etcd->minor < OLDEST_MINOR)
        (void)snprintf(etcd->problem, sizeof etcd->problem,
                       "'etcd --version' does not show 3.4 or later, but %s; download a later "
                       "release from etcd.io, and copy its program etcd to /usr/local/bin",
                       etcd->version[0] ? etcd->version : "no version");
}

/* A failed attempt is repeated, because a busy machine may only have been too slow. */
void etcd_program_examine(struct machine *machine)
{
    struct etcd_program *etcd = &machine->etcd;
    struct stat info;
    if (!find_in_path(etcd->path, &info)) {
        *etcd = (struct etcd_program){.problem =
                                          "etcd is not installed; install the package etcd-server"};
    } else if (info.st_ino != etcd->inode || info.st_ctime != etcd->changed || !etcd->version[0]) {
        etcd->inode = info.st_ino;
        etcd->changed = info.st_ctime;
        read_version(etcd);
    }
}

/* etcd allocates 128 MiB at once, and would leave no space for the index. */
bool etcd_program_lacks_space(const struct machine *machine)
{
    const struct disk *home = directories_home(machine);
    struct statvfs info;
    return !files_exist(home, ETCD_EVIDENCE) && !fstatvfs(home->fd, &info) &&
           (uint64_t)info.f_bavail * info.f_frsize < (uint64_t)ETCD_SPACE_MIB << 20;
}

/* --- Certificates --- */

/* Returns whether the existing files come from this CA, and cover the machine's host. Such files
 * are kept, so that a machine with a full disk can start. */
static bool are_certificates_good(const struct machine *machine, const struct buf *ca)
{
    const struct disk *home = secrets_home(machine);
    SCOPED_BUF pem = {};
    return files_read(home, CA_FILE, &pem) && certificates_signed_by(&pem, ca) &&
           files_read(home, CERT_FILE, &pem) && certificates_signed_by(&pem, ca) &&
           certificates_cover(&pem, machine->members->host);
}

/* A store may have no CA, or one whose key larder does not know. Every machine therefore derives
 * the key of a second CA from the cluster secret. etcd's JSON gateway connects to etcd on loopback,
 * with the same certificate. */
bool etcd_program_certify(struct machine *machine)
{
    struct security_paths *paths = &machine->paths;
    const struct disk *home = secrets_home(machine);
    unsigned char seed[SECRET_DERIVED_SIZE];
    char hosts[sizeof machine->members->host + 32];
    SCOPED_BUF ca = {}, own = {};
    if (paths->etcd_cert[0] && files_exist(home, CERT_FILE) && files_exist(home, CA_FILE))
        return true;
    if (!files_exist(directories_home(machine), RECORD_FILE))
        return false; /* The disk is gone, which is reported elsewhere. */

    (void)snprintf(hosts, sizeof hosts, "%s,127.0.0.1,::1", machine->members->host);
    bool ok = secret_derive("etcd CA", seed) && certificates_for_etcd(seed, hosts, &ca, &own);
    if (!ok) {
        output_error("OpenSSL could not create a certificate for etcd");
        return false;
    }

    if (!are_certificates_good(machine, &ca)) {
        if (!files_write(home, CA_FILE, &ca, FILE_PUBLIC))
            return false;
        if (!files_write(home, CERT_FILE, &own, FILE_PRIVATE))
            return false;
    }

    (void)snprintf(paths->etcd_ca, FILE_PATH_SIZE, "%s/" CA_FILE, home->path);
    (void)snprintf(paths->etcd_cert, FILE_PATH_SIZE, "%s/" CERT_FILE, home->path);
    return true;
}

/* --- The command line --- */

static void add_url(struct child *child, const char *option, const char *host, unsigned port)
{
    char address[VOLUME_NAME_MAX + 1];
    (void)address_format(address, sizeof address, host, port);
    child_add(child, "--%s=https://%s", option, address);
}

static void add_tls(const struct machine *machine, struct child *child, const char *prefix)
{
    child_add(child, "--%sclient-cert-auth", prefix);
    child_add(child, "--%scert-file=%s", prefix, machine->paths.etcd_cert);
    child_add(child, "--%skey-file=%s", prefix, machine->paths.etcd_cert);
    child_add(child, "--%strusted-ca-file=%s", prefix, machine->paths.etcd_ca);
}

/* etcd reads the --initial options only while its directory is empty. */
void etcd_program_command(const struct machine *machine, struct child *child)
{
    const struct membership *members = machine->members;
    unsigned client_port = machine->port - ETCD_CLIENT_PORT;
    unsigned peer_port = machine->port - ETCD_PEER_PORT;
    char listen[NETWORK_HOST_SIZE];
    network_numeric(machine->listen, listen); /* etcd does not listen on a name. */

    child_set_path(child, "etcd", machine->etcd.path);
    child->noise = " grpc: "; /* etcd 3.4 warns of every closed connection, at any log level. */
    child_add(child, "--data-dir=%s/" ETCD_DIRECTORY, directories_home(machine)->path);
    child_add(child, "--name=%s", members->machine);
    child_add(child, "--logger=zap");
    child_add(child, "--log-level=%s",
              text_is_one_of("debug", setting_choice(machine, "log-level")) ? "info" : "error");

    /* With pre-vote, a member that returns after a network fault does not depose the leader. */
    child_add(child, "--pre-vote");
    /* These two keep an idle etcd cheap. Its log is still synced before every response. */
    child_add(child, "--heartbeat-interval=200");
    child_add(child, "--backend-batch-interval=1s");
    child_add(child, "--snapshot-count=10000");
    /* If etcd reaches this quota of 8 GiB, the masters free space in it (--cluster-maintain). */
    child_add(child, "--quota-backend-bytes=%" PRIu64, (uint64_t)8 << 30);

    add_url(child, "listen-client-urls", listen, client_port);
    add_url(child, "listen-peer-urls", listen, peer_port);
    add_url(child, "advertise-client-urls", members->host, client_port);
    add_url(child, "initial-advertise-peer-urls", members->host, peer_port);
    add_tls(machine, child, "");
    add_tls(machine, child, "peer-");

    /* Behind NAT, a peer connects from an address that its certificate does not have. */
    child_add(child, "--%speer-skip-client-san-verification",
              machine->etcd.minor < 6 ? "experimental-" : "");

    child_add(child, "--initial-cluster-token=%s-%" PRIu64, members->store, members->seat.log);
    child_add(child, "--initial-cluster-state=%s", members->seat.is_founding ? "new" : "existing");
    child_add(child, "--initial-cluster=%s", members->seat.peers);
}
