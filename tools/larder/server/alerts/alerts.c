/* Runs the checks on a thread. The supervisor starts each check, so the heartbeat also stops if the
 * supervisor hangs. */
#include "tools/larder/server/alerts/alerts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/beat.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/thread.h"
#include "common/format/network/url.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/headers.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/server/alerts/delivery.h"
#include "tools/larder/server/alerts/findings.h"
#include "tools/larder/server/alerts/history_file.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/settings/encrypted.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/output.h"

enum { CHECK_MS = 60 * 1000, STATUS_MS = 10 * 1000 };

/* How long a follower keeps a message. A leader that has restarted finds the problem later than the
 * follower, and its failure to deliver then has to reach the status. */
enum { STANDBY_MS = 3 * ALERT_AFTER_MS };

/* How many checks a URL sits out after DELIVERY_MUST_WAIT, unless there is a new message. */
enum { WAIT_CHECKS = 60 };

/* What the attempts at one URL have achieved. */
struct target {
    bool is_done;
    unsigned checks_to_wait;
    /* Why the present series of failures began. A later reason is ignored, so that a changing
     * reason does not rewrite the roster. */
    struct buf error;
};

/* The URLs of one setting. */
struct targets {
    struct buf encrypted;
    struct target list[DELIVERY_URLS_MAX];
};

/* What the supervisor tells the thread for one check. */
struct order {
    struct buf alert, heartbeat; /* The encrypted URLs. Each is empty if it is not set. */
    struct buf masters;          /* Their addresses, separated by commas. */
    bool has_own_master;         /* The first of them runs on this machine. */
};

struct alerts {
    uint64_t beat; /* The minute of the last order. Only the supervisor uses it. */

    struct thread thread; /* Its lock protects the next two members. */
    struct order order;   /* Its `masters` is empty unless it is waiting for the thread. */
    char failure[ROSTER_REASON_SIZE];

    /* The thread owns the rest. */
    struct history_file *file;
    char host[NETWORK_HOST_SIZE];
    struct http_fetcher *fetcher;
    struct alert_history history;
    struct alert_history saved; /* What the file has. */
    bool was_leaderless; /* This machine sent the last message while the store had no leader. */
    struct buf unsent;   /* The message that a target has yet to accept. */
    char unsent_id[IDENTITY_SIZE + 1]; /* This is "" until the first attempt. */
    struct buf standby;                /* The message that the leader should have sent. */
    struct targets alert, heartbeat;
    uint64_t heartbeat_ms; /* When the heartbeat's failures began. */
};

static void free_order(struct order *order)
{
    buf_free(&order->alert);
    buf_free(&order->heartbeat);
    buf_free(&order->masters);
}

/* --- The status --- */

enum leadership { LEADER_HERE, LEADER_ELSEWHERE, LEADER_NONE };

static struct json *fetch(struct alerts *alerts, const char *master, const char *path)
{
    /* This header keeps the request from counting as work for an idle master. */
    static const char *const routine[] = {HEADER_ROUTINE ": 1", NULL};
    SCOPED_BUF url = {};
    url_begin(&url, master, path);
    const struct http_call_spec spec = {
        .method = "GET", .url = buf_text(&url), .headers = routine, .timeout_ms = STATUS_MS};
    if (http_fetch(alerts->fetcher, &spec) || http_fetch_status(alerts->fetcher) != 200)
        return NULL;

    size_t len;
    const char *body = http_fetch_body(alerts->fetcher, &len);
    return json_parse(body, len, NULL);
}

/* What one master has responded. */
struct view {
    struct store_status status;
    struct volume_list volumes;
};

static void free_view(struct view *view)
{
    store_status_free(&view->status);
    volume_list_free(&view->volumes);
}

static bool fetch_view(struct alerts *alerts, const char *master, struct view *view)
{
    free_view(view);
    if (!store_status_take(&view->status, fetch(alerts, master, ROUTE_STATUS)))
        return false;
    return volume_list_read(&view->volumes, fetch(alerts, master, ROUTE_VOLUMES));
}

static bool is_leading(const struct store_status *status)
{
    return store_status_is_leader(status) &&
           !problems_find(&status->problems, PROBLEM_CODE_NO_QUORUM);
}

/* Collects the findings of the leader, or otherwise of the first master that responds. A leader
 * counts only if it responds too, because its followers name it for a while after it has died. */
static enum leadership examine(struct alerts *alerts, struct order *order,
                               struct alert_findings *findings)
{
    struct view first = {}, named = {};
    char *rest = order->masters.data;
    const char *master = strsep(&rest, ",");
    while (master && !fetch_view(alerts, master, &first))
        master = strsep(&rest, ",");

    const struct view *chosen = &first;
    enum leadership leader = LEADER_NONE;
    if (master && is_leading(&first.status)) {
        bool is_own = order->has_own_master && master == order->masters.data;
        leader = is_own ? LEADER_HERE : LEADER_ELSEWHERE;
    } else if (master && *first.status.cluster.leader &&
               fetch_view(alerts, first.status.cluster.leader, &named) &&
               is_leading(&named.status)) {
        chosen = &named;
        leader = LEADER_ELSEWHERE;
    }

    alert_findings_collect(findings, master ? &chosen->status : NULL, &chosen->volumes);
    free_view(&first);
    free_view(&named);
    return leader;
}

/* --- Sending --- */

/* A problem is saved as reported only after the delivery, so that a restart cannot lose the
 * message. */
static void save_history(struct alerts *alerts)
{
    if (!alerts->unsent.len)
        alerts->saved = alerts->history;
    alerts->saved.condition = alerts->history.condition;
    history_file_save(alerts->file, &alerts->saved);
}

static void clear_targets(struct targets *targets)
{
    buf_free(&targets->encrypted);
    for (size_t i = 0; i < DELIVERY_URLS_MAX; i++)
        buf_free(&targets->list[i].error);
    *targets = (struct targets){};
}

/* Makes every URL due for the next message, or the next heartbeat. */
static void make_due(struct targets *targets)
{
    for (size_t i = 0; i < DELIVERY_URLS_MAX; i++) {
        targets->list[i].is_done = false;
        targets->list[i].checks_to_wait = 0;
    }
}

/* Returns why the first of the failing URLs fails, or NULL. */
static const char *find_error(const struct targets *targets)
{
    for (size_t i = 0; i < DELIVERY_URLS_MAX; i++)
        if (targets->list[i].error.len)
            return buf_text(&targets->list[i].error);
    return NULL;
}

/* Makes an attempt if one is due. `number` names the URL in an error, unless it is 0. */
static void attempt(struct alerts *alerts, struct target *target, const char *url, unsigned number,
                    const struct message *message)
{
    if (target->checks_to_wait)
        target->checks_to_wait--;
    if (target->is_done || target->checks_to_wait)
        return;

    SCOPED_BUF why = {};
    if (number)
        buf_addf(&why, "for URL %u, ", number);
    enum delivery_result result = delivery_send(url, message, &alerts->thread, &why);
    target->is_done = result == DELIVERY_DONE;
    target->checks_to_wait = result == DELIVERY_MUST_WAIT ? WAIT_CHECKS : 0;

    if (target->is_done)
        buf_clear(&target->error);
    else if (!target->error.len)
        buf_assign(&target->error, &why);
}

/* Sends the message, or a heartbeat if that is NULL. Returns whether all URLs have it now. */
static bool deliver(struct alerts *alerts, struct targets *targets, const struct buf *encrypted,
                    const struct message *message)
{
    if (!buf_equal(encrypted, &targets->encrypted)) {
        clear_targets(targets);
        buf_assign(&targets->encrypted, encrypted);
    }

    SCOPED_BUF urls = {};
    if (!encrypted_setting_read(buf_text(encrypted), &urls)) {
        buf_clear(&targets->list[0].error);
        buf_adds(&targets->list[0].error, "its URL is encrypted with another cluster secret");
        return false;
    }

    bool are_several = strchr(buf_text(&urls), '\n') != NULL, are_done = true;
    char *rest = urls.data;
    for (unsigned i = 0; rest && i < DELIVERY_URLS_MAX; i++) {
        attempt(alerts, &targets->list[i], strsep(&rest, "\n"), are_several ? i + 1 : 0, message);
        are_done &= targets->list[i].is_done;
    }
    return are_done;
}

static void drop_unsent(struct alerts *alerts)
{
    buf_clear(&alerts->unsent);
    alerts->unsent_id[0] = 0;
    make_due(&alerts->alert);
}

/* Replaces any unsent message with a new one, unless another machine sends that. A machine that has
 * reported the lack of a leader also sends the next message, because the new leader may have been
 * down, and then knows of no problem. */
static void take_event(struct alerts *alerts, const struct alert_findings *findings,
                       enum alert_event event, enum leadership leader)
{
    bool is_sender = leader != LEADER_ELSEWHERE || alerts->was_leaderless;
    drop_unsent(alerts);
    buf_clear(&alerts->standby);
    alert_findings_describe(findings, event, alerts->host,
                            is_sender ? &alerts->unsent : &alerts->standby);
    alerts->was_leaderless = leader == LEADER_NONE;

    alert_rule_note_message(&alerts->history, loop_wall_ms());
    if (!alerts->unsent.len)
        save_history(alerts);
}

/* Takes over the leader's message if a machine cannot deliver. That may cause a duplicate. */
static void review_standby(struct alerts *alerts, const struct alert_findings *findings,
                           uint64_t now_ms)
{
    if (!alerts->standby.len)
        return;

    if (findings->has_failing_sender) {
        drop_unsent(alerts);
        buf_assign(&alerts->unsent, &alerts->standby);
    }
    bool has_expired =
        findings->check.is_complete && now_ms >= alerts->history.sent_ms + STANDBY_MS;
    if (findings->has_failing_sender || has_expired)
        buf_clear(&alerts->standby);
}

static void send_message(struct alerts *alerts, const struct order *order)
{
    if (!order->alert.len || !alerts->unsent.len) {
        drop_unsent(alerts);
        clear_targets(&alerts->alert);
        return;
    }

    if (!alerts->unsent_id[0] && durable_new_identity(alerts->unsent_id))
        return;
    const struct message message = {buf_text(&alerts->unsent), alerts->unsent_id};
    if (deliver(alerts, &alerts->alert, &order->alert, &message)) {
        drop_unsent(alerts);
        save_history(alerts);
    }
}

static void send_heartbeat(struct alerts *alerts, const struct order *order, bool is_due)
{
    if (!order->heartbeat.len || !is_due) {
        clear_targets(&alerts->heartbeat);
        return;
    }

    if (!find_error(&alerts->heartbeat))
        alerts->heartbeat_ms = loop_wall_ms();
    make_due(&alerts->heartbeat);
    (void)deliver(alerts, &alerts->heartbeat, &order->heartbeat, NULL);
}

/* A heartbeat's failure must last first, because a change of the roster wakes sleeping disks. */
static void publish_failure(struct alerts *alerts)
{
    const char *alert_error = find_error(&alerts->alert);
    const char *heartbeat_error = find_error(&alerts->heartbeat);
    char failure[ROSTER_REASON_SIZE] = "";
    if (alert_error)
        (void)snprintf(failure, sizeof failure, "an alert: %s", alert_error);
    else if (heartbeat_error && loop_wall_ms() - alerts->heartbeat_ms >= ALERT_AFTER_MS)
        (void)snprintf(failure, sizeof failure, "the heartbeat: %s", heartbeat_error);

    SCOPED_LOCK(&alerts->thread.lock);
    memcpy(alerts->failure, failure, sizeof failure);
}

/* --- The thread --- */

static void check(struct alerts *alerts, struct order *order)
{
    struct alert_findings findings = {};
    enum leadership leader = LEADER_NONE;
    if (order->alert.len || order->heartbeat.len)
        leader = examine(alerts, order, &findings);

    uint64_t now_ms = loop_wall_ms();
    enum alert_event event = alert_rule_decide(&alerts->history, &findings.check, now_ms);
    if (event && order->alert.len && !thread_is_stopping(&alerts->thread))
        take_event(alerts, &findings, event, leader);
    review_standby(alerts, &findings, now_ms);
    buf_free(&findings.text);

    bool is_well = alert_rule_allows_heartbeat(&alerts->history);
    if (is_well != alert_rule_allows_heartbeat(&alerts->saved))
        save_history(alerts);

    send_message(alerts, order);
    send_heartbeat(alerts, order, leader == LEADER_HERE && is_well);
    publish_failure(alerts);
}

static void *run(void *arg)
{
    struct alerts *alerts = arg;
    history_file_load(alerts->file, &alerts->history);
    alerts->saved = alerts->history;

    while (!thread_pause(&alerts->thread, ALERT_REMINDER_MS)) {
        (void)pthread_mutex_lock(&alerts->thread.lock);
        struct order order = alerts->order;
        alerts->order = (struct order){};
        (void)pthread_mutex_unlock(&alerts->thread.lock);

        if (order.masters.len)
            check(alerts, &order);
        free_order(&order);
    }
    return NULL;
}

/* --- The supervisor's side --- */

static struct alerts *start(const struct machine *machine)
{
    struct alerts *alerts = xcalloc(1, sizeof *alerts);
    alerts->file = history_file_open(directories_home(machine)->fd);
    memcpy(alerts->host, machine->host_name, sizeof alerts->host);
    alerts->fetcher = http_fetcher_new();
    if (alerts->file && alerts->fetcher && thread_spawn(&alerts->thread, run, alerts))
        return alerts;

    history_file_close(alerts->file);
    http_fetcher_free(alerts->fetcher);
    free(alerts);
    return NULL;
}

static void order_check(struct alerts *alerts, const struct machine *machine, const char *alert,
                        const char *heartbeat)
{
    struct order order = {.has_own_master = role_of(machine->members) != ROLE_VOLUMES};
    buf_adds(&order.alert, alert ? alert : "");
    buf_adds(&order.heartbeat, heartbeat ? heartbeat : "");
    role_list_masters(machine, "", &order.masters);

    (void)pthread_mutex_lock(&alerts->thread.lock);
    free_order(&alerts->order);
    alerts->order = order;
    (void)pthread_mutex_unlock(&alerts->thread.lock);
    thread_wake(&alerts->thread);
}

static void copy_failure(struct alerts *alerts, struct machine *machine)
{
    (void)pthread_mutex_lock(&alerts->thread.lock);
    bool is_new = strcmp(machine->alert_failure, alerts->failure) != 0;
    memcpy(machine->alert_failure, alerts->failure, sizeof alerts->failure);
    (void)pthread_mutex_unlock(&alerts->thread.lock);

    if (is_new && machine->alert_failure[0])
        output_error("cannot deliver %s; trying again later", machine->alert_failure);
}

void alerts_update(struct alerts **alerts, struct machine *machine)
{
    if (*alerts)
        copy_failure(*alerts, machine);
    uint64_t beat = beat_number(CHECK_MS);
    if (*alerts && (*alerts)->beat == beat)
        return;

    const char *alert = setting_shared_value(machine, SHARED_ALERT);
    const char *heartbeat = setting_shared_value(machine, SHARED_HEARTBEAT);
    if (!*alerts && (alert || heartbeat))
        *alerts = start(machine);
    if (!*alerts)
        return;

    (*alerts)->beat = beat;
    order_check(*alerts, machine, alert, heartbeat);
}

void alerts_free(struct alerts *alerts)
{
    if (!alerts)
        return;

    /* The thread must know that it is stopping before its request fails, or it would report that.
     */
    (void)pthread_mutex_lock(&alerts->thread.lock);
    alerts->thread.stopping = true;
    (void)pthread_mutex_unlock(&alerts->thread.lock);
    http_fetcher_interrupt(alerts->fetcher);
    thread_stop(&alerts->thread);
    thread_release(&alerts->thread);

    history_file_close(alerts->file);
    http_fetcher_free(alerts->fetcher);
    free_order(&alerts->order);
    buf_free(&alerts->unsent);
    buf_free(&alerts->standby);
    clear_targets(&alerts->alert);
    clear_targets(&alerts->heartbeat);
    free(alerts);
}
