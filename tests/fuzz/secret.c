/* The cluster secret: no request is admitted without it, and any request is admitted with its
 * ticket. */
#include "common/access/secret.h"

#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/http/http_head.h"
#include "tests/fuzz/fuzz.h"

static void set_up(void)
{
    static const char text[] = "not the secret of the corpus";
    char path[64], why[SECRET_WHY];
    int fd = memfd_create("secret", 0);
    check(write(fd, text, strlen(text)) > 0, "the secret is written");
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    check(secret_setup(path, why), "the secret is read");
    (void)close(fd);
}

static void follow_redirect(struct http_head *head)
{
    const struct http_head asked = {
        .method = head->method, .method_name = head->method_name, .query = ""};
    struct buf url = {};
    buf_addf(&url, "http://h%.*s?%.*s", (int)head->path_len, head->path, (int)head->query_len,
             head->query);
    if (secret_add_ticket(&url, TICKET_FOR_MASTER, &asked)) {
        head->query = strchr(url.data, '?') + 1;
        head->query_len = strlen(head->query);
        head->header_count = 0;
        check(!secret_refusal(head, TICKET_FOR_MASTER), "its ticket is taken");
        check(secret_refusal(head, TICKET_FOR_VOLUME) != NULL, "but not elsewhere");
    }
    buf_free(&url);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    if (!secret_is_set())
        set_up();
    enum status refusal = ST_OK;
    len = http_head_find((const char *)bytes, len, NULL, &refusal);
    char *copy = len ? malloc(len) : NULL;
    struct http_head head;
    if (copy && !http_head_parse(&head, memcpy(copy, bytes, len), len)) {
        check(secret_refusal(&head, TICKET_FOR_MASTER) != NULL, "it is refused");
        char holder[16];
        if (secret_ticket_holder(&head, holder, sizeof holder))
            check(strlen(holder) < sizeof holder, "the holder's name fits");
        if (head.path[0] == '/')
            follow_redirect(&head);
    }
    free(copy);
    return 0;
}
