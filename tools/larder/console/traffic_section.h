/* This module renders what `larder top` shows, as a page and as a section of the overview. */
#pragma once

#include "tools/larder/console/pages.h"

void page_traffic(struct console_page *page, const struct survey *survey);
void traffic_section_add(struct buf *out, const struct survey *survey);
