/* Helps a test to go through its table of cases. */
#pragma once

#include <stdcountof.h>

#include "tests/unit/suite.h"

/* Points `row` at each element of an array in turn. */
#define FOR_EACH(row, rows)                                                                        \
    for (typeof (&(rows)[0])(row) = (rows); (row) < (rows) + countof(rows); (row)++)

/* The number of rows, for a loop test that runs each row with a fresh fixture. */
#define ROW_COUNT(rows) ((int)(countof(rows)))

/* Asserts a condition, and reports `row->name` if it is false. */
#define ck_row(condition) ck_assert_msg(condition, "row '%s' fails: %s", row->name, #condition)
