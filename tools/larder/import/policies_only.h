/* `larder import --bucket-policies-only` copies only the policies, into a store that is in use. */
#pragma once

struct import_job;

/* Corrects the policy of one bucket, and counts the result like an object's. */
void import_policy(struct import_job *job, const char *bucket);
/* Names and counts the policy, if any, of a bucket that the source does not list. An earlier
 * release may have imported that policy too. */
void import_report_unchecked_policy(struct import_job *job, const char *bucket);
