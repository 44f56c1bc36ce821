/*
 * This module interns strings: it keeps one copy of each, and identifies it by a 16-bit number. The
 * record cache uses it for replica locations, of which a store has one per disk. Strings are never
 * removed, so pointers to them stay valid without a lock.
 */
#pragma once

#include <stdint.h>

enum { INTERN_MAX = UINT16_MAX };

struct intern;

/* Creates an empty table. */
[[nodiscard]] struct intern *intern_new(void);
/* Frees the table and its strings. */
void intern_free(struct intern *intern);

/* Returns the number of `text`, which is copied into the table if it is new. Returns 0 if the table
 * is full. Thread-safe. */
[[nodiscard]] uint16_t intern_number(struct intern *intern, const char *text);

/* Returns the string for a number from intern_number(). To use a number in another thread, hand it
 * over under a lock. The string lives as long as the table. */
[[nodiscard]] const char *intern_text(const struct intern *intern, uint16_t number);
