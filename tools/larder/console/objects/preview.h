/*
 * This module decides how to preview an object. Text is escaped into the page. Other content is
 * loaded by an element that runs no scripts in the console's origin.
 */
#pragma once

#include <stddef.h>

struct buf;

enum { PREVIEW_TEXT_MAX = 16 * 1024, PREVIEW_IMAGE_MAX = 32 * 1024 * 1024 };

enum preview_kind {
    PREVIEW_NONE,
    PREVIEW_EMPTY,
    PREVIEW_ENCRYPTED,
    PREVIEW_TOO_LARGE,
    PREVIEW_FAILED,
    PREVIEW_TEXT,
    PREVIEW_IMAGE,
    PREVIEW_AUDIO,
    PREVIEW_VIDEO,
    PREVIEW_PDF
};

struct preview_format {
    const char *type; /* The media type with which to send the object. */
    enum preview_kind kind;
};

/* Returns the object's format, or NULL if browsers cannot show or play it. The result comes from a
 * fixed table, and never has the stored `type` itself, which may be NULL. */
const struct preview_format *preview_format(const char *key, const char *type);
/* Converts the first bytes of an object to text. Returns false if they are not text. */
[[nodiscard]] bool preview_text(struct buf *text, const struct buf *start);
