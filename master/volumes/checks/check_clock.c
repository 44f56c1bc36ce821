/* Tells index/clock.h what time it is on the volume servers, by the Date of their responses. */
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/table.h"
#include "common/http/client/http_client.h"
#include "common/http/conditions.h"
#include "master/index/clock.h"
#include "master/volumes/checks/check_state.h"

/* Notes the Date of a response. An error response counts too, because a wrong clock is a reason to
 * refuse a signed request. */
void check_note_date(struct check *check, const struct http_call *call, enum status st)
{
    const char *date = st ? NULL : http_call_header(call, "Date");
    time_t when;
    bool known = date && date_parse(date, &when) && when > 0;
    check->date_ms = known ? (uint64_t)when * 1000 : 0;
}

/* Reports the median of the volumes' times, so that a minority of wrong clocks has no effect. Of
 * two middle values, the earlier one is used, because it is the safer one. While no volume
 * responds, the last result stays in use. */
void check_report_dates(const struct health_check *health)
{
    struct master *master = health->worker->master;
    uint64_t *times = xmalloc((health->count + 1) * sizeof *times);
    size_t count = 0;
    for (size_t i = 0; i < health->count; i++) {
        const struct check *check = health->checks[i];
        if (check->date_ms && !volumes_is_removed(master->volumes, check_volume_name(check)))
            times[count++] = check->date_ms;
    }

    if (count) {
        qsort(times, count, sizeof *times, compare_uint64);
        clock_set_volumes(master, times[(count - 1) / 2]);
    }
    free(times);
}
