/* Forwards to the headers that have replaced this one. */
#include "master/objects/put.h"
