/* Makes a text safe for the place where it is shown. Each function appends to `out`. */
#pragma once

struct buf;

/* Keeps a chat from finding a mention or a hidden link in the text, which looks almost the same. */
void escape_chat_text(struct buf *out, const char *text);
/* Appends the first line of the text, in the encoded words of RFC 2047 if it needs those. */
void escape_mail_subject(struct buf *out, const char *text);
/* Appends the start of a response's first line in printable ASCII, or nothing for HTML or XML. Any
 * part of `url` that could be a secret is replaced by asterisks. */
void escape_response(struct buf *out, const char *response, const char *url);
