/* Forwards to the headers that have replaced this one. */
#include "master/admin/admin.h"
#include "master/api/api.h"
#include "master/objects/edit.h"
