/* Forwards to the headers that have replaced this one. */
#include "master/objects/shard_client.h"
