/*
 * Keeps stored content from acting with the permissions of the user who views it.
 *
 * A browser remembers a password that was typed for the master, and adds it to later requests to
 * the same origin. A relayed HTML page has that origin, so its scripts could use the password. In a
 * store without access keys, they would not even need one.
 */
#pragma once

struct http_request;
struct master;

/* Adds the headers that isolate a relayed object, if the store is open or a browser could have a
 * password for this origin. Call it after adding the object's headers. `asks_for_password` is true
 * on the native port, whose 401 responses can make a browser prompt for a password. */
void sandbox_response(const struct master *master, struct http_request *req,
                      bool asks_for_password);

/* Returns whether the request has a password, and comes from a page of another origin that --cors
 * does not list by name. */
[[nodiscard]] bool sandbox_has_foreign_password(const struct master *master,
                                                const struct http_request *req);

/* Returns whether a page of another origin, such as a sandboxed one, has made the browser send this
 * request with a remembered password. */
[[nodiscard]] bool sandbox_is_forged(const struct master *master, const struct http_request *req);
