// Which commands the user's role allows. The roles are those that the requests declare; see console/roles.py.

import { may } from "./api.js";
import { state } from "./live.js";

export const mayRun = (words) => may(state.roles[words] ?? "administrator");
