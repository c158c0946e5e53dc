// Style sheets are imported for their side effect: esbuild collects them in app.css.
declare module "*.css";
