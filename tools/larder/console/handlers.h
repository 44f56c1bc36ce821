/* This header declares the console's handlers, which routes.c calls. They are listed by file. */
#pragma once

struct buf;
struct console;
struct json;
struct visit;

/* --- assets.c --- */

/* An asset is a static file that the console serves. It is compiled into the program. */
struct asset {
    const char *path, *type, *text;
};
/* Returns the asset with this URL path, or NULL if there is none. */
const struct asset *asset_find(const char *path);

/* --- bucket_routes.c --- */

/* GET /buckets lists the buckets. */
void route_buckets(struct visit *visit);
/* POST /create-bucket creates the bucket `name`. */
void route_create_bucket(struct visit *visit);
/* GET /bucket?prefix= shows the settings of the bucket that contains the folder. */
void route_bucket(struct visit *visit);
/* POST /bucket?prefix= stores each setting NAME that differs from `was-NAME`, the value that the
 * form showed. It therefore keeps what others have changed in the meantime. */
void route_change_bucket(struct visit *visit);
/* GET /bucket-policy?prefix= shows the editor for the bucket's policy, which starts from `template`
 * if there is no policy. With `remove`, it asks for confirmation instead. */
void route_bucket_policy(struct visit *visit);
/* POST /bucket-policy?prefix= stores `document`, or deletes the policy if it has `remove`. It does
 * neither if the policy's digest differs from `was`, because someone else has changed it. */
void route_change_bucket_policy(struct visit *visit);

/* --- access_keys.c --- */

/* Returns the master's list of accounts. Otherwise, it renders the reason and returns NULL. */
[[nodiscard]] struct json *access_keys_fetch(struct visit *visit);
/* GET /access-keys lists them, or asks for confirmation if `rotate` or `remove` names one. With
 * `edit`, it shows the form for POST /edit-access-key. */
void route_access_keys(struct visit *visit);
/* POST /add-access-key and POST /rotate-access-key respond with the only page that has the new
 * secret key. Like POST /remove-access-key, they take the access key in `name`. A new access
 * key gets a random secret key, unless `secret` has one. */
void route_add_access_key(struct visit *visit);
void route_rotate_access_key(struct visit *visit);
void route_remove_access_key(struct visit *visit);
void route_edit_access_key(struct visit *visit);

/* --- policy_routes.c --- */

/* GET /policy shows the policy `name`, or a form that starts from `template`. POST /policy adds a
 * policy, unless it has `replace`, `remove` or `reset`. Like POST /bucket-policy, it only
 * switches the editor's template if it has `use`. */
void route_policy(struct visit *visit);
void route_change_policy(struct visit *visit);

/* --- group_routes.c --- */

/* GET /group shows the form for the group `name`, or for a new group. With `remove`, it asks for
 * confirmation instead. */
void route_group(struct visit *visit);
/* POST /group applies the differences between each field NAME and `was-NAME`, so that it keeps what
 * others have changed in the meantime. Without `was-status`, it creates the group. With `remove`,
 * it removes the group, unless that has more members than `was-members`. */
void route_change_group(struct visit *visit);

/* --- objects/archives.c --- */

/* GET /zip?prefix= sends a folder as a ZIP archive, and POST sends the selection in that folder. */
void route_zip_folder(struct visit *visit);
void route_zip_selected(struct visit *visit);

/* --- objects/folder_routes.c --- */

void route_folder(struct visit *visit);
/* Redirects from the form with the filter to the filtered page. */
void route_filter_folder(struct visit *visit);
void route_name_folder(struct visit *visit);
void route_create_folder(struct visit *visit);

/* --- objects/object_routes.c --- */

/* GET /object shows the details, preview, tags and newest versions of the object `key`. */
void route_object(struct visit *visit);
/* POST /tags replaces its tags with the pairs `name0` and `value0`, `name1` and so on. Like
 * POST /share, it responds with 409 if the object was replaced after its page was opened. */
void route_tags(struct visit *visit);
/* POST /share shows a link to it that works for `seconds`. */
void route_share(struct visit *visit);

/* --- objects/streams.c --- */

/* GET /download?key= sends an object, or its `version`, as an attachment. */
void route_download(struct visit *visit);
/* GET /preview?key= sends an object for an element of its page. If `etag` is given and the object
 * has another, it responds with 412, because a player asks for ranges without a condition. */
void route_preview(struct visit *visit);
/* GET /events?prefix= forwards the master's ?watch stream. */
void route_events(struct visit *visit);

/* --- objects/renames.c --- */

/* GET /rename?key= and GET /rename?prefix= show the form. */
void route_ask_new_name(struct visit *visit);
/* POST /rename gives the object or the folder the new `name`. It responds with 409 if the object
 * has changed since `was`. If the name is taken, it asks first, unless `replace` has the other
 * object's ETag, or `merge` is given for a folder. A large folder takes several requests, and each
 * responds with a page that continues at `start`. */
void route_rename(struct visit *visit);

/* --- objects/version_routes.c --- */

/* GET /versions?key=&start= shows one page of an object's versions. */
void route_versions(struct visit *visit);
/* GET /deleted?prefix=&start= shows the keys of a folder whose newest version is a delete
 * marker. It takes `filter` and `subfolders` like GET /keys. */
void route_deleted(struct visit *visit);
/* Redirects from the form with the filter to the filtered page. */
void route_filter_deleted(struct visit *visit);
/* POST /restore?key=&version=&newest= brings back a version, or the previous one if `version` is
 * empty. It responds with 409 unless `newest`, which the user saw, is still the newest version. */
void route_restore(struct visit *visit);
/* POST /restore-selected?prefix= brings back the deleted objects of a selection (selection.h). */
void route_restore_selected(struct visit *visit);
/* GET /restore-folder?prefix= asks for confirmation, and for a point in time. */
void route_confirm_restore(struct visit *visit);
/* POST /restore-folder?prefix=&at= restores the folder. A large one takes several requests, and
 * each responds with a page that continues at its `position`. */
void route_restore_folder(struct visit *visit);

/* --- objects/edits.c --- */

/* POST /upload?key=&size=[&replace] begins an upload, and responds with 202 and the upload's ID. If
 * the key exists, it responds with 412 unless `replace` is given, or with 409 if the master does
 * not overwrite. An empty object is stored at once, with the status 201.
 *
 * A 412 page has the object's MD5 in the attribute data-md5. If `replace` has a value, only an
 * object with that MD5 is replaced. With `existing-bucket`, the response is 428 if the upload would
 * create a bucket. With `versioned`, it is a 412 page with the attribute data-unversioned, unless
 * the bucket keeps versions.
 *
 * If the browser chooses the `id` itself, it can repeat any request whose response was lost. The
 * status 503 means that a later attempt may succeed. */
void edit_begin_upload(struct visit *visit);
/* PUT /upload?id=&offset= adds the next piece. It responds with 202 if more must follow, and with
 * 201 when the object is stored. It can also fail in the same ways as the POST. */
void edit_continue_upload(struct visit *visit);
/* POST /cancel-upload aborts the upload `id`. */
void edit_cancel_upload(struct visit *visit);

/* --- objects/deletions.c --- */

/* GET /delete?key= and GET /delete?prefix= ask for confirmation. */
void route_confirm_delete(struct visit *visit);
/* POST /delete deletes the object `key`, or the folder or bucket `prefix`. It asks again, with 409,
 * if their summary differs from `was`, if it meets an object that is newer than `until` (seen.h),
 * or if the consequence differs from `asked`. */
void route_delete(struct visit *visit);
/* POST /delete-selected?prefix= asks for confirmation, or deletes the selection (selection.h) if
 * `deleted`, the count so far, is given. It heeds `was`, `until` and `asked` like POST /delete. */
void route_delete_selected(struct visit *visit);

/* --- sign_in.c --- */

/* Handles POST /sign-in. It begins the visit's session itself. */
void sign_in(struct visit *visit);
/* Handles POST /sign-out. */
void sign_out(struct visit *visit);
/* GET /held-form offers to send the form that has led to the sign-in. */
void route_held_form(struct visit *visit);

/* Returns whether the browser has the cookie of a console whose URL has a token. Otherwise it
 * responds itself: with that cookie if the request is for that URL, or else with a refusal. */
[[nodiscard]] bool sign_in_check_url_token(struct visit *visit);

/* Sets visit->login from the request's cookie. If the user has not signed in, it renders the
 * sign-in page and returns false. */
[[nodiscard]] bool sign_in_find(struct visit *visit);
/* Asks the master whether the login's access key is still valid, and whether it is an admin's.
 * Renders a page and returns false if the request must not continue. */
[[nodiscard]] bool sign_in_confirm(struct visit *visit);

/* Appends the path and query of the page that the user has asked for before signing in, if any. */
void sign_in_requested_page(const struct visit *visit, struct buf *next);
/* Returns `next` if it is a page of this console, and otherwise the user's first page. */
const char *sign_in_destination(const char *next, bool is_admin);

/* Renders the sign-in page. `problem` may be NULL. */
void sign_in_ask(struct visit *visit, int status, const char *problem);
/* Stores visit->login, and sets its cookie. On failure, it renders a page and returns false. */
[[nodiscard]] bool sign_in_add(struct visit *visit);
/* Returns the SHA256_HEX characters of the cookie "PREFIX-PORT", or NULL. They have no NUL, and
 * may be followed by a '.' and more text. */
const char *sign_in_cookie(const struct visit *visit, const char *prefix);

/* --- sign_on.c --- */

/* Handles POST /sign-in/start, which sends the browser to the OpenID Connect issuer, and
 * a GET of the callback, to which it returns. It begins the visit's session itself. */
void sign_on(struct visit *visit);
/* Makes the issuer ask this browser who is signing in, until a single sign-on succeeds. */
void sign_on_require_prompt(struct visit *visit);
/* Asks the master whether it offers single sign-on, unless it was asked recently. The calling
 * thread must have no session. */
void sign_on_update_offer(struct console *console);

/* --- tools_key.c --- */

/* GET /my-key shows the temporary access key for the tools of a person from the issuer. */
void route_tools_key(struct visit *visit);
