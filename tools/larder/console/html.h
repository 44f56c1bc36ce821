/*
 * This module writes HTML. It escapes all inserted text, so that keys and messages cannot inject
 * markup.
 */
#pragma once

struct buf;

#define HTML_FORM_ID "form-id"

/*
 * Appends `markup`, replacing each of these placeholders with the next argument:
 *
 *   $t  a string, escaped; unprintable bytes become %XX
 *   $l  like $t, but line breaks and tabs are kept
 *   $j  a JSON document: like $l, but unprintable characters in its strings become \uXXXX
 *   $s  a sentence: like $t, but capitalized, and with 'larder …' formatted as code
 *   $u  a string, percent-encoded for a URL
 *   $i  a uint64_t, as in 1234567
 *   $n  a uint64_t, as in 1,234,567
 *   $b  a uint64_t number of bytes, as in 1.2 MiB
 *   $d  a uint64_t Unix time in milliseconds, shown in local time with its zone, as past_time.h
 * reads it
 *
 * $p takes no argument. It appends a plural "s" unless the previous number was 1.
 *
 * Every <form> gets autocomplete=off, so that the browser restores no ticks or choices in it. A
 * control that belongs to no form needs that attribute itself. A form with the CSRF token also
 * gets an ID, in the field HTML_FORM_ID, so that it acts only once (once.h).
 */
void html(struct buf *out, const char *markup, ...);

/* Returns whether $t shows both texts alike. A field that the user has not edited comes back as it
 * was shown, which need not be the stored text. */
bool html_looks_same(const char *text, const char *other);
