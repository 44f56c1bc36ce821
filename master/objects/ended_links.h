/* A background job that removes the lasting links whose creators a separate --credentials file has
 * removed, disabled or rotated, or has let expire. A later edit of the file would otherwise revive
 * them. For stored access keys, accounts_change() does the same. */
#pragma once

struct worker;

/* The job begins with a struct timed_job, and runs on the first event loop. */
[[nodiscard]] struct ended_links_job *ended_links_job_new(struct worker *worker);
