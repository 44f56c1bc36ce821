/*
 * An index, a backup or a disk gets a mark when it first holds something that earlier releases
 * would misread. The mark's name follows the ID in INDEX_ID or .larder/id, which makes those
 * releases refuse the ID. A set of marks is a combination of enum format_mark.
 */
#pragma once

/* Backups store these numbers. */
enum format_mark {
    FORMAT_VERSIONS = 1,
    FORMAT_FRAGMENTS = 2,
    FORMAT_CLIENT_KEYS = 4,
    FORMAT_STORE_KEY = 8 /* Disks do not need this mark, because they treat both keys alike. */
};
enum {
    FORMAT_MARKS_ALL = 15,
    FORMAT_MARKS_TEXT = sizeof " versions fragments client-keys store-key"
};

/* Writes the name of each mark after a `separator`, and returns `text`. */
const char *format_marks_text(unsigned marks, char separator, char text[FORMAT_MARKS_TEXT]);
/* Reads such a text, and advances *at. The caller must refuse what remains, because it may be the
 * mark of a later release. */
unsigned format_marks_read(const char **at, char separator);
