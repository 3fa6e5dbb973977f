// Starts the scripts of a page. Without them every page still works, but does not update by itself.
import { startAlerts } from "./alerts.js";
import { startBoard } from "./board.js";
import { startComposer } from "./composer.js";
import { announce, startConnection } from "./connection.js";
import { startControls } from "./controls.js";
import { startForms } from "./forms.js";
import { startKeys } from "./keys.js";
import { startNotices } from "./notices.js";
import { startPage } from "./page.js";
import { startPalette } from "./palette.js";
import { startParts } from "./parts.js";
import { startReview } from "./review.js";
import { startTimes } from "./times.js";

startTimes();
startPage();
startNotices();
startBoard();
startComposer();
startReview();
startForms();
startParts();
startControls();
startPalette();
startKeys();
startAlerts(announce);
startConnection();
