import "./styles/tokens.css";
import "./styles/base.css";
import "./styles/components.css";
import "./styles/table.css";
import { render } from "preact";
import { Shell } from "./shell/shell";
import { followLinks, restoreTheme } from "./ui";

restoreTheme();
followLinks();
const app = document.getElementById("app");
if (app) render(<Shell />, app);
