/* Sends a signed request to each other machine, and classifies the result; see secrets_probe.h. */
#include "tools/larder/commands/machine/secrets_probe.h"

#include <stdlib.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/format/network/url.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

enum { TIMEOUT_MS = 5000 };

static bool load_secrets(const struct job *job)
{
    char why[SECRET_WHY];
    const char *dir = disk_survey_find_file(&job->survey, "client.conf");
    if (!dir) {
        output_error("no disk of this machine has a client.conf. Restart the service to write it");
        return false;
    }
    if (!local_config_load_store(dir) || !arguments_connect(local_config_master(), NULL, NULL))
        return false;

    /* arguments_connect() keeps a cluster secret that the process has loaded before. */
    if (secret_setup(local_config_secret(), why))
        return true;
    output_error("%s", why);
    return false;
}

static enum secrets_state ask_volume(struct http_fetcher *fetcher, const char *address)
{
    SCOPED_BUF url = {};
    url_begin(&url, address, ROUTE_OWNER);
    const struct http_call_spec spec = {
        .method = "GET", .url = buf_text(&url), .timeout_ms = TIMEOUT_MS};

    if (http_fetch(fetcher, &spec) == ST_OK) {
        int status = http_fetch_status(fetcher);
        return status == 401 || status == 403 ? SECRETS_DIFFER : SECRETS_MATCH;
    }

    enum http_fault fault = http_fetch_fault(fetcher);
    bool is_rejected = fault == HTTP_FAULT_OTHER_STORE || fault == HTTP_FAULT_UNKNOWN_CA ||
                       fault == HTTP_FAULT_SIGNATURE;
    return is_rejected ? SECRETS_DIFFER : SECRETS_UNKNOWN;
}

/* Asks the machine's volumes until one of them responds. */
static enum secrets_state ask_machine(struct http_fetcher *fetcher,
                                      const struct roster_machine *machine,
                                      const struct member_volumes *volumes)
{
    enum secrets_state state = SECRETS_UNKNOWN;
    for (size_t i = 0; i < volumes->count && state == SECRETS_UNKNOWN; i++)
        if (roster_has_volume(machine, volumes->items[i].name))
            state = ask_volume(fetcher, volumes->items[i].address);
    return state;
}

bool secrets_probe_run(struct secrets_probe *probe, const struct job *job)
{
    const struct membership *members = job->survey.members;
    const struct roster *roster = members->roster;
    secrets_probe_free(probe);
    if (!load_secrets(job))
        return false;
    if (!roster || !roster->count)
        return true;

    struct http_fetcher *fetcher = http_fetcher_new();
    if (!fetcher) {
        output_error("could not create an HTTP client, because too many files are open");
        return false;
    }

    probe->machines = xcalloc(roster->count, sizeof *probe->machines);
    for (size_t i = 0; i < roster->count; i++) {
        const struct roster_machine *machine = &roster->machines[i];
        if (machine == roster_find(roster, members->machine))
            continue;

        struct probed_machine *probed = &probe->machines[probe->count++];
        (void)addresses_split(machine->address, probed->host);
        probed->state = ask_machine(fetcher, machine, &members->volumes);
    }

    http_fetcher_free(fetcher);
    return true;
}

size_t secrets_probe_list(const struct secrets_probe *probe, enum secrets_state state,
                          struct buf *hosts)
{
    size_t count = 0;
    for (size_t i = 0; i < probe->count; i++)
        if (probe->machines[i].state == state)
            buf_addf(hosts, "%s%s", count++ ? ", " : "", probe->machines[i].host);
    return count;
}

void secrets_probe_free(struct secrets_probe *probe)
{
    free(probe->machines);
    *probe = (struct secrets_probe){};
}
