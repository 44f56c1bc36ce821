/* Renders the age of each offsite copy, and the heading that warns of a copy in trouble. */
#include "tools/larder/console/offsite_section.h"

#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"

bool offsite_section_begin_warning(struct console_page *page, const struct offsite_copies *copies)
{
    for (size_t i = 0; i < copies->count; i++) {
        if (copies->list[i].overdue) {
            page_begin_health(page, "care", "The store works, but its offsite copy is overdue");
            return true;
        }
        if (copies->list[i].failing) {
            page_begin_health(page, "care", "The store works, but its offsite copy has failed");
            return true;
        }
    }
    return false;
}

void offsite_section_add(struct buf *out, const struct offsite_copies *copies)
{
    for (size_t i = 0; i < copies->count; i++) {
        const struct offsite_copy *copy = &copies->list[i];
        SCOPED_BUF text = {}, advice = {};

        offsite_describe(&text, copy);
        if (copy->overdue || copy->failing) {
            offsite_advise(&advice, copy);
            html(out, "<p id='offsite:$u' class='problem care'><b>Offsite copy: $t.</b><br>$s.</p>",
                 copy->name, buf_text(&text), buf_text(&advice));
        } else {
            html(out, "<p id='offsite:$u'><b>Offsite copy:</b> $t.</p>", copy->name,
                 buf_text(&text));
        }
    }
}
