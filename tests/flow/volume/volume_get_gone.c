/*
 * A large GET still streams when slow readers have used up the memory budget. The response for a
 * corrupt object is never complete.
 */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "tests/flow/volume/volume_fixture.h"

struct memory_budget;

enum { MIB = 1024 * 1024, LARGE = 3 * MIB + 17, DEADLINE_MS = 20000 };

static char value[LARGE];

static atomic_bool no_room, holds, arrives;
static atomic_uint reads;

bool __real_memory_budget_take(struct memory_budget *room, size_t bytes);
bool __wrap_memory_budget_take(struct memory_budget *room, size_t bytes);
bool __wrap_memory_budget_take(struct memory_budget *room, size_t bytes)
{
    return !atomic_load(&no_room) && __real_memory_budget_take(room, bytes);
}

static void wait_until(atomic_bool *flag)
{
    for (int ms = 0; ms < DEADLINE_MS && !atomic_load(flag); ms++)
        (void)usleep(1000);
    ck_assert(atomic_load(flag));
}

/* Holds back the rest of the object until its beginning has reached the client. */
static ssize_t holding_read(int fd, void *to, size_t len, uint64_t offset)
{
    if (atomic_load(&holds) && atomic_fetch_add(&reads, 1) == 100)
        wait_until(&arrives);
    return disk_real.read(fd, to, len, offset);
}

/* Returns how many bytes of the object arrive. */
static size_t get_value(void)
{
    static const char request[] =
        "GET /sv00/aa/bb/value HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n";
    static char answer[LARGE + 4096];
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(server_port(volume))};
    size_t got = 0;
    ssize_t n;
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    ck_assert_int_eq(send(fd, request, sizeof request - 1, 0), sizeof request - 1);
    while ((n = recv(fd, answer + got, sizeof answer - got, 0)) > 0) {
        got += (size_t)n;
        atomic_store(&arrives, true);
    }
    (void)close(fd);
    const char *body = memmem(answer, got, "\r\n\r\n", 4);
    return body ? got - (size_t)(body + 4 - answer) : 0;
}

/* Changes the file's ctime, so that it is verified again. With `damage`, it also corrupts the
 * file. */
static void change_file(bool damage)
{
    char full[400];
    (void)snprintf(full, sizeof full, "%s/sv00/aa/bb/value", volume_dir);
    int fd = open(full, O_WRONLY);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(pwrite(fd, damage ? "x" : "", 1, (off_t)2 * MIB), 1);
    (void)close(fd);
}

LOOP_TEST(test_sent_while_it_is_read, 2)
{
    struct disk disk = disk_real;
    disk.read = holding_read;
    volume_make_dir();
    volume_start(&disk);
    ck_assert_int_eq(ask("PUT", "/sv00/aa/bb/value", value, LARGE, NULL), 201);

    change_file(_i == 1);
    atomic_store(&no_room, true);
    atomic_store(&holds, true);

    /* Only the response for a corrupt file (1) is cut short. */
    size_t got = get_value();
    if (_i == 1)
        ck_assert_uint_lt(got, LARGE);
    else
        ck_assert_uint_eq(got, LARGE);

    volume_stop();
    volume_remove_dir();
}

int main(void)
{
    return run_tests();
}
