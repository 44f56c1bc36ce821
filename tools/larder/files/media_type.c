/*
 * Maps file name extensions to media types. The table is built in, instead of being read from
 * /etc/mime.types, so that a file gets the same type on every machine.
 */
#include "tools/larder/files/media_type.h"

#include <stdcountof.h>
#include <string.h>
#include <strings.h>

static const struct {
    const char *extension, *type;
} types[] = {
    {"css", "text/css"},
    {"csv", "text/csv"},
    {"html", "text/html"},
    {"htm", "text/html"},
    {"ics", "text/calendar"},
    {"js", "text/javascript"},
    {"mjs", "text/javascript"},
    {"md", "text/markdown"},
    {"txt", "text/plain"},
    {"log", "text/plain"},
    {"tsv", "text/tab-separated-values"},
    {"vtt", "text/vtt"},
    {"avif", "image/avif"},
    {"bmp", "image/bmp"},
    {"gif", "image/gif"},
    {"heic", "image/heic"},
    {"ico", "image/vnd.microsoft.icon"},
    {"jpeg", "image/jpeg"},
    {"jpg", "image/jpeg"},
    {"jxl", "image/jxl"},
    {"png", "image/png"},
    {"svg", "image/svg+xml"},
    {"tif", "image/tiff"},
    {"tiff", "image/tiff"},
    {"webp", "image/webp"},
    {"aac", "audio/aac"},
    {"flac", "audio/flac"},
    {"m4a", "audio/mp4"},
    {"mp3", "audio/mpeg"},
    {"ogg", "audio/ogg"},
    {"opus", "audio/ogg"},
    {"wav", "audio/wav"},
    {"avi", "video/x-msvideo"},
    {"m4s", "video/iso.segment"},
    {"m4v", "video/mp4"},
    {"mkv", "video/x-matroska"},
    {"mov", "video/quicktime"},
    {"mp4", "video/mp4"},
    {"mpeg", "video/mpeg"},
    {"mpg", "video/mpeg"},
    {"ts", "video/mp2t"},
    {"webm", "video/webm"},
    {"otf", "font/otf"},
    {"ttf", "font/ttf"},
    {"woff", "font/woff"},
    {"woff2", "font/woff2"},
    {"7z", "application/x-7z-compressed"},
    {"bz2", "application/x-bzip2"},
    {"epub", "application/epub+zip"},
    {"gz", "application/gzip"},
    {"json", "application/json"},
    {"m3u8", "application/vnd.apple.mpegurl"},
    {"mpd", "application/dash+xml"},
    {"pdf", "application/pdf"},
    {"tar", "application/x-tar"},
    {"tgz", "application/gzip"},
    {"wasm", "application/wasm"},
    {"webmanifest", "application/manifest+json"},
    {"xml", "application/xml"},
    {"xz", "application/x-xz"},
    {"yaml", "application/yaml"},
    {"yml", "application/yaml"},
    {"zip", "application/zip"},
    {"zst", "application/zstd"},
};

const char *media_type(const char *name)
{
    const char *dot = strrchr(name, '.');
    for (size_t i = 0; dot && i < countof(types); i++)
        if (strcasecmp(dot + 1, types[i].extension) == 0)
            return types[i].type;
    return NULL;
}
