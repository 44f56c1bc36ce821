/*
 * MD5 (RFC 1321), which minikeyvalue places and checks values with: it finds damage, and is no
 * protection against forgery. Hex is lower case, 32 digits.
 *
 * It is our own for the sake of two values at a time: each step of an MD5 waits for the one before
 * it, so a processor stands idle for half of it, and the steps of another value in between cost
 * next to nothing. Two values take 1.1 times as long as one; one alone takes as long as with
 * OpenSSL.
 */
#ifndef LARDER_COMMON_MD5_H
#define LARDER_COMMON_MD5_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

enum { MD5_SIZE = 16, MD5_HEX = 32 };
#define MD5_OF_NOTHING "d41d8cd98f00b204e9800998ecf8427e"

struct md5;

/* A running digest; NULL: no memory. Free with md5_free(). One thread at a time. */
struct md5 *md5_new(void) MUST_CHECK;
void md5_free(struct md5 *md5);
void md5_update(struct md5 *md5, const void *data, size_t len);
/* Ends the digest; it may not be updated afterwards. Always ST_OK. */
enum status md5_finish(struct md5 *md5, unsigned char digest[MD5_SIZE]) MUST_CHECK;

/* Of two pieces in one go (`b` may be NULL with b_len 0). Always ST_OK. */
enum status md5_pair(const void *a, size_t a_len, const void *b, size_t b_len,
                     unsigned char digest[MD5_SIZE]) MUST_CHECK;

/* 32 hex digits and a NUL. */
void md5_hex(const unsigned char digest[MD5_SIZE], char hex[MD5_HEX + 1]);
/* Parses a digest as a client may send it, 32 hex digits or base64 (RFC 1864: Content-MD5), into
 * lower-case hex. 0, or -1 where it is neither. */
int md5_parse(const char *text, char hex[MD5_HEX + 1]) MUST_CHECK;

/* --- two at a time --- */

/* A running digest. One thread at a time; nothing to be freed. */
struct md5_run {
    uint32_t state[4];
    uint64_t length;        /* bytes so far */
    unsigned char tail[64]; /* length % 64 of them that make no block yet */
};

void md5_run_begin(struct md5_run *run);

/* What is to be added to one. It moves on with what has been added. */
struct md5_more {
    struct md5_run *run;
    const void *data;
    size_t len;
};

/* All of it. */
void md5_run_add(struct md5_more *more);
/* To two that are not the same, as many bytes of each as the shorter one has. */
void md5_run_add_both(struct md5_more *a, struct md5_more *b);

/* Ends it; nothing may be added afterwards. */
void md5_run_end(struct md5_run *run, unsigned char digest[MD5_SIZE]);

#endif
