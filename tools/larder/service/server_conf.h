/*
 * Reads and replaces the service's server.conf, and the files beside it. A caller changes `text`
 * with the functions of conf_edit.h, and `marks` with those of unfinished.h. It then saves both in
 * one call. Without a unit, `text` describes the server's last start, and is never saved.
 *
 * Functions that return false have printed an error.
 */
#pragma once

#include "common/base/options/options.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/service/service.h"
#include "tools/larder/service/unfinished.h"

struct server_conf {
    struct conf_text text;
    struct buf saved; /* The text as it was last loaded or saved. */
    /* The same for the marks of unfinished jobs, including those in comments of `saved`. */
    struct conf_text marks;
    struct buf saved_marks;
    struct buf marks_file; /* The text of their own file. */
    /* The options in `saved` that concern directories, addresses, TLS and the root access key.
     * The others are zero. */
    struct server_options options;
    struct option_list machines;
    char *s3, *console; /* The values of those lines, or NULL. */
};

/* Loads both files into a struct that is zeroed or holds an earlier result. */
[[nodiscard]] bool server_conf_load(struct server_conf *conf, const struct service *service);
/* Checks that `larder server` accepts every line, so that a restart does not end in an outage. */
[[nodiscard]] bool server_conf_check(const struct service *service);
/* Saves `marks` and then `text`, each atomically, so that a job is marked before it changes the
 * service. It fails if an edit was invalid, or if someone else has changed either file. */
[[nodiscard]] bool server_conf_save(struct server_conf *conf, const struct service *service);
/* Appends a sentence that names the ports that a firewall must open. */
void server_conf_describe_ports(const struct server_conf *conf, struct buf *text);
void server_conf_free(struct server_conf *conf);

/* Appends the token that the service gives to `larder server`, or nothing if there is none. */
[[nodiscard]] bool server_conf_read_token(const struct service *service, struct buf *token);
/* Replaces that token atomically. If `token` is empty, the file is deleted. */
[[nodiscard]] bool server_conf_write_token(const struct service *service, const struct buf *token);
/* Writes the cluster secret to the file `secret` beside server.conf. */
[[nodiscard]] bool server_conf_write_secret(const struct service *service,
                                            const struct buf *secret);
/* Writes that file, and names it in the line `secret` of `text`. */
[[nodiscard]] bool server_conf_install_secret(const struct service *service, struct conf_text *text,
                                              const struct buf *secret);

/* Appends the path of the file root-password beside server.conf. */
void server_conf_find_password(const struct service *service, struct buf *path);
/* Appends the text of that file, or nothing if there is no such file. */
[[nodiscard]] bool server_conf_read_password(const struct service *service, struct buf *password);
/* Replaces that file atomically. Only root and the service can read a new file. */
[[nodiscard]] bool server_conf_write_password(const struct service *service,
                                              const struct buf *password);
/* Gives that file the service's group and the mode 640, if the service cannot read it. */
[[nodiscard]] bool server_conf_open_password_to_service(const struct service *service);
