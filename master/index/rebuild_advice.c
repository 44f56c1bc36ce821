/* Words the command `larder rebuild` for the kind of store that an index belongs to. */
#include "master/index/rebuild_advice.h"

#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"

/* The advice is needed before the master has opened its index, so the directory must show whether
 * `larder server` runs it. That keeps its membership record beside the index. */
void rebuild_advice_add(struct buf *out, const char *path)
{
    SCOPED_BUF record = {};
    const char *slash = strrchr(path, '/');
    int parent_len = slash ? (int)(slash - path) : 0;
    buf_addf(&record, "%.*s/members.json", parent_len, path);

    if (slash && access(buf_text(&record), F_OK) == 0)
        buf_addf(out,
                 "run 'larder rebuild --store %.*s' on this machine. If you have a backup of the "
                 "index, use 'larder restore' instead",
                 parent_len, path);
    else
        buf_addf(out,
                 "stop this master, and run 'larder rebuild --db %s --volumes HOST:PORT,...' with "
                 "its --replicas and --subvolumes; see larder-services(7)",
                 path);
}
