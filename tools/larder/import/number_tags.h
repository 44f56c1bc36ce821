/* Converts a list of numbers to and from an object's tags. The tags are named 0, 1 and so on, and
 * have the numbers in hexadecimal. */
#pragma once

#include "common/format/objects/tags.h"
#include "tools/larder/import/number_list.h"

enum { NUMBER_TAGS_SIZE = TAGS_PER_OBJECT * (sizeof "&0=" + TAG_VALUE_MAX) };

/* Writes the tags in the form of a query. */
void number_tags_encode(char tags[NUMBER_TAGS_SIZE], const struct number_list *list);
/* Returns false if the tags are invalid, or have no number. */
[[nodiscard]] bool number_tags_decode(struct number_list *list, const char *tags, size_t len);
