/*
 * This module renders a form that sends the fields of an earlier form again. It keeps the user's
 * entries across a question, a failure or a new sign-in.
 */
#pragma once

struct buf;
struct console_page;

/* This parameter marks a form that continues a rename, a deletion or a restore, and the page to
 * which the user goes instead of sending that form. */
#define JOB_UNFINISHED "unfinished"
#define JOB_MAY_BE_PARTLY_DONE                                                                     \
    "The rename, deletion or restore was interrupted, and may be only partly done."
/* forms.js adds this field to ask for the page with a job's progress before anything is changed.
 * Only that page can explain an interruption, and continue after it. */
#define JOB_SHOW_PROGRESS "show-progress"

/* A form that a browser has sent. */
struct repetition {
    const char *path;
    const struct buf *fields; /* They are encoded like a query. */
};

/* Returns whether these fields have JOB_UNFINISHED. */
bool repetition_is_unfinished(const struct buf *fields);
/* Appends to an attribute the URL of an unfinished job's folder, with a warning on its page. */
void repetition_add_folder_url(struct buf *out, struct repetition form);
/* Appends the form's URL to an attribute. `flag` is an additional parameter, or "". */
void repetition_add_url(struct buf *out, struct repetition form, const char *flag);
/* Begins a form for that URL, with a hidden input for each field, and with the page's own CSRF
 * token. `omitted` has the names of fields to leave out, separated by '|', or is NULL. */
void repetition_begin(struct console_page *page, struct repetition form, const char *flag,
                      const char *omitted);
/* Appends a list of what the user has entered into the form, without its secret keys. */
void repetition_add_entries(struct console_page *page, struct repetition form);
