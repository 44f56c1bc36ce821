/* This header declares the console's handlers that upload, delete and create buckets. */
#ifndef LARDER_TOOLS_EDITS_H
#define LARDER_TOOLS_EDITS_H

struct visit;

/* GET /upload?key= responds with 204 if a PUT could create the key, and otherwise as that PUT
 * would. The browser asks first, so that it does not send a large file in vain. */
void edit_check_upload(struct visit *visit);
/* PUT /upload?key=[&replace] stores the body, and responds with 201. If the key exists, it responds
 * with 412 unless `replace` is given, or with 409 if the master does not overwrite. */
void edit_upload(struct visit *visit);
/* GET /delete?key= and GET /delete?prefix= ask for confirmation. */
void edit_confirm_delete(struct visit *visit);
/* POST /delete deletes the object `key`, or the folder or bucket `prefix`. */
void edit_delete(struct visit *visit);
/* POST /create-bucket creates the bucket `name`. */
void edit_create_bucket(struct visit *visit);

#endif
