/* The overview's lines about the store's offsite copies. */
#pragma once

#include "common/protocol/offsite_copies.h"

struct console_page;

/* Starts the page with a warning, and returns true, if a copy is overdue. */
bool offsite_section_begin_warning(struct console_page *page,
                                   const struct offsite_copies *copies) MUST_CHECK;
/* Appends a paragraph for each copy. */
void offsite_section_add(struct buf *out, const struct offsite_copies *copies);
