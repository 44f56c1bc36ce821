/*
 * Tells the masters of a planned stop, so that they redirect no reader to a closed port.
 *
 * The notice is a member of the health report. It thus reaches every master, even one whose address
 * the volume does not know, and nobody else can give it.
 */
#pragma once

struct service;

/* Gives the notice, and blocks for less than a second while the event loops keep serving. It
 * returns as soon as no master is running. */
void stop_notice_give(struct service *service);
