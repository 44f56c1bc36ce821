/*
 * A small server for the tests of HTTP clients, with one thread per connection. A request's path
 * chooses the response. The server ends with the test's process.
 */
#pragma once

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/unit/suite.h"

enum { BIG = 1024 * 1024, REQUEST_MAX = 4 * BIG };

static int listener;
static int port;
static atomic_int connections, closed_connections;
static pthread_barrier_t five;
static sem_t next_of_five;             /* The client posts it after each response to /five. */
static char last_request[REQUEST_MAX]; /* Written before the response, and read after it. */
/* The threads of all connections share this lock. */
static pthread_mutex_t last_lock = PTHREAD_MUTEX_INITIALIZER;

static inline void send_all(int fd, const char *data, size_t len)
{
    while (len) {
        ssize_t n = send(fd, data, len, MSG_NOSIGNAL);
        if (n <= 0)
            return;
        data += n;
        len -= (size_t)n;
    }
}

static inline void send_text(int fd, const char *text)
{
    send_all(fd, text, strlen(text));
}

static inline bool request_is_whole(const char *text, size_t len)
{
    const char *end = strstr(text, "\r\n\r\n");
    if (!end)
        return false;
    if (strstr(text, " /early ")) /* It gets its response before the body. */
        return true;
    if (strstr(text, " /early?")) /* It gets its response after the body's first byte. */
        return end[4] != 0;
    const char *length = strcasestr(text, "\r\nContent-Length:");
    if (length && length < end)
        return len >= (size_t)(end + 4 - text) + strtoull(length + 17, NULL, 10);
    const char *chunked = strcasestr(text, "\r\nTransfer-Encoding: chunked");
    if (chunked && chunked < end)
        return len >= 5 && strcmp(text + len - 5, "0\r\n\r\n") == 0;
    return true;
}

/* Reads a request. Returns false at the end of the connection. */
static inline bool read_request(int fd, char *text)
{
    size_t len = 0;
    do {
        ssize_t n = recv(fd, text + len, REQUEST_MAX - 1 - len, 0);
        if (n <= 0)
            return false;
        len += (size_t)n;
        text[len] = 0;
    } while (!request_is_whole(text, len));
    return true;
}

static inline void send_big(int fd)
{
    static char big[BIG];
    memset(big, 'b', sizeof big);
    send_text(fd, "HTTP/1.1 200 OK\r\nContent-Length: 1048576\r\n\r\n");
    send_all(fd, big, sizeof big);
}

/* Sends a response that lasts until the client disconnects. */
static inline void send_endless(int fd)
{
    static const char zeros[64 * 1024];
    send_text(fd, "HTTP/1.1 200 OK\r\n\r\n");
    while (send(fd, zeros, sizeof zeros, MSG_NOSIGNAL) > 0)
        continue;
}

/* Returns a line of 1 KiB. */
static inline const char *long_line(void)
{
    static char line[1025];
    memset(line, 'l', 1024);
    return line;
}

/* Sends one byte at a time, each in its own packet if the kernel allows that. */
static inline void send_slowly(int fd, const char *text)
{
    const int one = 1;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    for (; *text; text++)
        send_all(fd, text, 1);
}

/* Sends the response to a request. Returns false if the connection ends with it. */
static inline bool answer(int fd, const char *text)
{
    const char *path = strchr(text, ' ');
    if (!path)
        return false;
    path++;
    if (strncmp(path, "/five ", 6) == 0) { /* Once five are waiting, they get responses in turn. */
        (void)pthread_barrier_wait(&five);
        (void)sem_wait(&next_of_five);
    }
    if (strncmp(path, "/hello ", 7) == 0 || strncmp(path, "/five ", 6) == 0)
        send_text(fd, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nX-Word: one\r\n\r\nhello");
    else if (strncmp(path, "/head ", 6) == 0)
        send_text(fd, "HTTP/1.1 200 OK\r\nContent-Length: 500\r\n\r\n");
    else if (strncmp(path, "/moved ", 7) == 0)
        send_text(fd, "HTTP/1.1 302 Found\r\nLocation: /hello\r\nContent-Length: 0\r\n\r\n");
    else if (strncmp(path, "/big ", 5) == 0)
        send_big(fd);
    else if (strncmp(path, "/endless ", 9) == 0)
        send_endless(fd);
    else if (strncmp(path, "/long ", 6) == 0) { /* This is more than a client keeps. */
        send_text(fd, "HTTP/1.1 200 OK\r\nContent-Length: 2097152\r\n\r\n");
        for (int i = 0; i < 2 * BIG / 1024; i++)
            send_text(fd, long_line());
    } else if (strncmp(path, "/cut ", 5) == 0)
        send_text(fd, "HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhalf");
    else if (strncmp(path, "/pieces ", 8) == 0)
        send_slowly(fd, "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n"
                        "Transfer-Encoding: chunked\r\nX-Word:  two \r\n\r\n"
                        "3;x=y\r\nhel\r\n2\r\nlo\r\n0\r\n\r\n");
    else if (strncmp(path, "/until-end ", 11) == 0)
        send_text(fd, "HTTP/1.1 200 OK\r\n\r\nhello");
    else if (strncmp(path, "/last ", 6) == 0) /* The close is not announced. */
        send_text(fd, "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nlast");
    else if (strncmp(path, "/once ", 6) == 0) { /* It hangs up after reading the next request. */
        send_text(fd, "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nonce");
        (void)!recv(fd, (char[1024]){}, 1024, 0);
        return false;
    } else if (strncmp(path, "/junk ", 6) == 0)
        send_text(fd, "220 mail.example.com ESMTP\r\n\r\n");
    else if (strncmp(path, "/more ", 6) == 0)
        send_text(fd, "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nmore than that");
    else if (strncmp(path, "/early ", 7) == 0)
        send_text(fd, "HTTP/1.1 507 Full\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    else if (strncmp(path, "/early?507 ", 11) == 0)
        send_text(fd, "HTTP/1.1 507 Full\r\nContent-Length: 4\r\n\r\nfull");
    else if (strncmp(path, "/early?201 ", 11) == 0)
        send_text(fd, "HTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n");
    else if (strncmp(path, "/slow ", 6) == 0)
        return recv(fd, (char[1]){}, 1, 0) > 0; /* It never gets a response. */
    else if (strncmp(path, "/early?close ", 13) != 0)
        send_text(fd, "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n");
    static const char *const ends[] = {"/cut ", "/until-end ", "/last ", "/early ",
                                       "/early?close "};
    for (size_t i = 0; i < countof(ends); i++)
        if (strncmp(path, ends[i], strlen(ends[i])) == 0)
            return false;
    return true;
}

static inline void *serve(void *arg)
{
    int fd = (int)(intptr_t)arg;
    char *text = malloc(REQUEST_MAX);
    while (text && read_request(fd, text)) {
        (void)pthread_mutex_lock(&last_lock);
        memcpy(last_request, text, strlen(text) + 1);
        (void)pthread_mutex_unlock(&last_lock);
        if (!answer(fd, text))
            break;
    }
    free(text);
    close(fd);
    atomic_fetch_add(&closed_connections, 1);
    return NULL;
}

/* accept() reserves a descriptor while it waits, which could be one that a test has just freed for
 * the client. So it is called only once a connection has arrived. */
static inline int accept_next(void)
{
    (void)poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, -1);
    return accept(listener, NULL, NULL);
}

static inline void *accept_all(void *)
{
    int fd;
    while ((fd = accept_next()) >= 0 || errno == EMFILE) {
        pthread_t thread;
        if (fd < 0) /* A test has used up all descriptors for a moment. */
            continue;
        atomic_fetch_add(&connections, 1);
        if (pthread_create(&thread, NULL, serve, (void *)(intptr_t)fd) == 0)
            (void)pthread_detach(thread);
    }
    return NULL;
}

static inline int listen_somewhere(int *on)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof address), 0);
    ck_assert_int_eq(listen(fd, 128), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &len), 0);
    *on = ntohs(address.sin_port);
    return fd;
}

static inline void start_peer(void)
{
    pthread_t thread;
    ck_assert_int_eq(pthread_barrier_init(&five, NULL, 5), 0);
    ck_assert_int_eq(sem_init(&next_of_five, 0, 1), 0);
    listener = listen_somewhere(&port);
    ck_assert_int_eq(pthread_create(&thread, NULL, accept_all, NULL), 0);
    (void)pthread_detach(thread);
}

static inline void end_peer(void)
{
    (void)shutdown(listener, SHUT_RDWR);
}

/* The result stays valid until the eighth call after this one. */
static inline const char *url(const char *path)
{
    static char text[8][100];
    static int next;
    char *to = text[next++ % 8];
    (void)snprintf(to, sizeof text[0], "http://127.0.0.1:%d%s", port, path);
    return to;
}
