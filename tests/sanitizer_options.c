/*
 * Gives the sanitizers an exit status that no larder program uses. Their default is 1, which a test
 * cannot distinguish from an expected failure. This file is linked into the sanitized programs,
 * because many tests run those with an empty environment.
 */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
const char *__asan_default_options(void);
const char *__ubsan_default_options(void);

/* ThreadSanitizer exits with the same status. */
static const char options[] = "exitcode=66";

const char *__asan_default_options(void)
{
    return options;
}

const char *__ubsan_default_options(void)
{
    return options;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
