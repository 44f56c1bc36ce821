/* The Unix sockets within a machine are used only in a directory that no other user can change. */
#include "common/http/http_local.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/rows.h"

TEST(no_socket_is_made_or_used_in_a_directory_that_others_can_change)
{
    static const struct {
        const char *name;
        mode_t mode;
        bool is_used;
    } rows[] = {
        {.name = "private", .mode = 0700, .is_used = true},
        {.name = "everyone reads", .mode = 0755, .is_used = true},
        {.name = "the group writes", .mode = 0720, .is_used = false},
        {.name = "others write", .mode = 0702, .is_used = false},
        {.name = "sticky", .mode = 01777, .is_used = false},
    };

    /* One server begins to listen while the directory is still private. */
    const unsigned loop_number = 0;
    static char dir[] = "/tmp/larder-local.XXXXXX";
    ck_assert_ptr_nonnull(mkdtemp(dir));
    http_local_use_directory(dir);
    int earlier_fd = http_local_listen("earlier:1", loop_number);
    ck_assert_int_ge(earlier_fd, 0);

    FOR_EACH (row, rows) {
        ck_assert_int_eq(chmod(dir, row->mode), 0);

        int new_fd = http_local_listen("new:1", loop_number);
        bool new_server_listens = new_fd >= 0;
        ck_row(new_server_listens == row->is_used);

        struct sockaddr_un address;
        bool client_uses_earlier_socket = http_local_choose(&address, "earlier:1");
        ck_row(client_uses_earlier_socket == row->is_used);

        if (new_server_listens) {
            http_local_unlink(new_fd);
            ck_assert_int_eq(close(new_fd), 0);
        }
    }

    ck_assert_int_eq(chmod(dir, 0700), 0);
    http_local_unlink(earlier_fd);
    ck_assert_int_eq(close(earlier_fd), 0);
    ck_assert_int_eq(rmdir(dir), 0);
}

int main(void)
{
    return run_tests();
}
