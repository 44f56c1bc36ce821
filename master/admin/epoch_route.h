/* GET /admin/epoch, with which a returning machine asks whether the store has its history. */
#ifndef LARDER_MASTER_EPOCH_ROUTE_H
#define LARDER_MASTER_EPOCH_ROUTE_H

#include "master/admin/admin.h"

admin_handler epoch_route_start;

#endif
