/* Loops over a test's table, which is called `rows` and has a member `name`. */
#ifndef LARDER_TESTS_UNIT_EACH_ROW_H
#define LARDER_TESTS_UNIT_EACH_ROW_H

#include "tests/unit/suite.h"

/* `for (EACH_ROW)` points `row` at each row in turn. */
#define EACH_ROW                                                                                   \
    __typeof__(*rows) *row = rows;                                                                 \
    row < rows + sizeof rows / sizeof *rows;                                                       \
    row++
#define ck_row(condition) ck_assert_msg(condition, "row '%s' fails: %s", row->name, #condition)

#endif
