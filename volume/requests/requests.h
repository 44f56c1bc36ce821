/*
 * This header is the interface between server.c and the request handlers. It declares the entry
 * point for requests, and the resources that the handlers share.
 */
#pragma once

#include "volume/disk/disk_queue.h"

struct buffer_pool;
struct http_request;
struct pulls;

/* Routes a request to its handler. This is an http_handler, and `arg` is the struct service. */
void routes_handle(struct http_request *req, void *arg);

/* These create the buffer pools for uploads, service->chunks and service->huge_chunks. */
[[nodiscard]] struct buffer_pool *put_chunks_new(void);
[[nodiscard]] struct buffer_pool *put_huge_chunks_new(void);
/* Writes several small objects together. `puts` are the flows that flow_join() queued. */
void put_write_many(void *const *puts, unsigned count, struct disk_queue *queue);
/* Runs a batch of PUTs or a batch of DELETEs. This is the disk_queue_run function of all disks. */
void flow_run_batch(void *const *flows, unsigned count, struct disk_queue *queue);

/* Creates the threads and state for pulls (pull.c). Returns NULL if no thread can be started. */
[[nodiscard]] struct pulls *pulls_new(void);
/* Cancels all current and future pulls, without waiting for them. */
void pulls_stop(struct pulls *pulls);
/* Cancels the pulls in progress, waits for them, and frees everything. Accepts NULL. */
void pulls_free(struct pulls *pulls);
