/* This module renders the part of the overview that shows what `larder top` shows. */
#ifndef LARDER_TOOLS_TRAFFIC_SECTION_H
#define LARDER_TOOLS_TRAFFIC_SECTION_H

struct buf;
struct survey;

void traffic_section_add(struct buf *out, const struct survey *survey);

#endif
