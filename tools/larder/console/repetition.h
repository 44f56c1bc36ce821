/*
 * This module renders a form that sends the fields of an earlier form again. It keeps the user's
 * entries across a question, a failure or a new sign-in.
 */
#pragma once

struct buf;
struct console_page;

/* A form that a browser has sent. */
struct repetition {
    const char *path;
    const struct buf *fields; /* They are encoded like a query. */
};

/* Appends the form's URL to an attribute. `flag` is an additional parameter, or "". */
void repetition_add_url(struct buf *out, struct repetition form, const char *flag);
/* Begins a form for that URL, with a hidden input for each field, and with the page's own CSRF
 * token. `omitted` has the names of fields to leave out, separated by '|', or is NULL. */
void repetition_begin(struct console_page *page, struct repetition form, const char *flag,
                      const char *omitted);
/* Appends a list of what the user has entered into the form, without its secret keys. */
void repetition_add_entries(struct console_page *page, struct repetition form);
