/* Keeps a secret out of messages if it was typed in place of its file's name (file_advice.h). */
#include <errno.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/files/file_advice.h"

enum { SHORTEST_SECRET = 8 };

/* Undoes the conversion of a relative path to an absolute one. */
static const char *without_working_directory(const char *path)
{
    char here[PATH_MAX];
    if (!getcwd(here, sizeof here))
        return path;

    size_t len = strcmp(here, "/") == 0 ? 0 : strlen(here);
    return strncmp(path, here, len) == 0 && path[len] == '/' ? path + len + 1 : path;
}

static bool has_file_extension(const char *text)
{
    static const char *const extensions[] = {".pem", ".crt", ".key", ".txt", ".conf", ".json"};
    const char *dot = strrchr(text, '.');
    for (size_t i = 0; dot && i < countof(extensions); i++)
        if (strcasecmp(dot, extensions[i]) == 0)
            return true;
    return false;
}

/*
 * Returns whether the text can safely be shown as a path. That is so if it is too short for a
 * secret, has a file's extension, is an absolute path in lower case, or starts with the name of an
 * existing file or directory. A slash alone proves nothing, because a secret in base64 can have
 * one.
 */
static bool is_surely_path(const char *text)
{
    if (strlen(text) < SHORTEST_SECRET || has_file_extension(text))
        return true;
    if (*text == '/' && !text[strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789/._-")])
        return true;

    char first[PATH_MAX];
    struct stat info;
    size_t slashes = strspn(text, "/");
    (void)snprintf(first, sizeof first, "%.*s", (int)(slashes + strcspn(text + slashes, "/")),
                   text);
    return lstat(first, &info) == 0;
}

const char *file_advice_secret_name(const char *path)
{
    int saved = errno;
    bool is_shown = is_surely_path(without_working_directory(path));
    errno = saved;
    return is_shown ? path : "*** (hidden, in case it is a secret instead of a file's name)";
}
