/* Writing HTML so that no text can become markup. */
#ifndef LARDER_TOOLS_HTML_H
#define LARDER_TOOLS_HTML_H

struct buf;

/* Appends the markup, with the next argument for each of these:
 *   $t  a text, escaped; bytes that cannot be shown become %XX
 *   $s  a sentence: the same with a capital, and with 'larder …' set as code
 *   $u  a text, percent-encoded for a URL
 *   $i  a uint64_t: 1234567     $n  1,234,567     $b  bytes: 1.2 MiB
 *   $d  a uint64_t of unix milliseconds, in local time
 * $p takes none: it is "s" unless the last number was 1. */
void html(struct buf *out, const char *markup, ...);

#endif
