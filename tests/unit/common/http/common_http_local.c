/* The Unix sockets within a machine are used only in a directory that no other user can change. */
#include "common/http/http_local.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/suite.h"

START_TEST(no_socket_is_made_in_a_shared_directory)
{
    static const struct {
        const char *name;
        mode_t mode;
        bool is_used;
    } rows[] = {
        {.name = "private", .mode = 0700, .is_used = true},
        {.name = "everyone reads", .mode = 0755, .is_used = true},
        {.name = "the group writes", .mode = 0720},
        {.name = "others write", .mode = 0702},
        {.name = "sticky", .mode = 01777},
    };

    static char dir[] = "/tmp/larder-local.XXXXXX";
    ck_assert(mkdtemp(dir));
    http_local_use_directory(dir);
    int earlier = http_local_listen("earlier:1", 0);
    ck_assert_int_ge(earlier, 0);

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct sockaddr_un name;
        ck_assert(!chmod(dir, rows[i].mode));
        int fd = http_local_listen("new:1", 0);
        ck_assert_msg((fd >= 0) == rows[i].is_used, "%s: listening", rows[i].name);
        ck_assert_msg(http_local_choose(&name, "earlier:1") == rows[i].is_used, "%s: connecting",
                      rows[i].name);
        if (fd >= 0) {
            http_local_unlink(fd);
            ck_assert(!close(fd));
        }
    }

    ck_assert(!chmod(dir, 0700));
    http_local_unlink(earlier);
    ck_assert(!close(earlier) && !rmdir(dir));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {no_socket_is_made_in_a_shared_directory, NULL};
    Suite *suite = suite_create("http_local");
    suite_case(suite, "http_local", tests);
    return suite_run(suite);
}
